"""The string formats of a CRD. The results are those of kube-apiserver 1.34."""

import pytest

from kschedctl.control_plane.admission.validation.custom_formats import has_format


@pytest.mark.parametrize(
    ("name", "valid", "invalid"),
    [
        ("bsonobjectid", "507f1f77bcf86cd799439011", "ffffff"),
        ("byte", "aGk=", "aGk"),
        ("cidr", "1.2.3.0/24", "1.2.3.4/33"),
        ("creditcard", "4111111111111111", "4111 1111 1111 1112"),
        ("date", "2024-01-31", "2024-02-30"),
        ("date-time", "2024-01-31t10:00:00.5+01:00", "2024-01-31T10:00:00"),
        ("duration", "5 minutes", "1y"),
        ("email", "A B <a@b.com>", "a@b@c"),
        ("hexcolor", "#fff", "#ffff"),
        ("hostname", "bücher.de", "*.a.com"),
        ("ipv4", "01.2.3.4", "1.2.3"),
        ("ipv6", "::1", "1.2.3.4"),
        ("isbn", "978-0321751041", "0321751044"),
        ("mac", "0011.2233.4455", "00:11:22:33:44"),
        ("rgbcolor", "rgb(1, 2,255)", "rgb(256,0,0)"),
        ("ssn", "123-45-6789", "123456789"),
        ("uri", "/path", "my-web.example.com"),
        ("uri", "https://a.com/x", "http://a:x/"),
        ("uuid4", "16fd2706-8baf-433b-82eb-8c7fada847da", "6fa459ea-ee8a-3ca4-894e-db77e160355e"),
    ],
)
def test_only_the_invalid_twin_lacks_the_format(name, valid, invalid):
    assert [has_format(text, name) for text in (valid, invalid)] == [True, False]


def test_unknown_format_accepts_any_text():
    assert has_format("a b", "url")
