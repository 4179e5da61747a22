import pytest

from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.flux.envsubst import expand

RESULTS = {
    "${host/./-} ${host//./-} ${host//./}": "www-a.com www-a-com wwwacom",
    "${host/#www/b} ${host/%com/org} ${host/./\\/}": "b.a.com www.a.org www/a.com",
    "${host#*.} ${host##*.} ${host%.*} ${host%%.*}": "a.com com www.a www",
    "${host:4} ${host:4:1} ${host:4:-2} ${#host}": "a.com a a.c 9",
    "${host^} ${host^^}": "Www.a.com WWW.A.COM",
    "${a:=1} ${a:-x${host}y} ${host:+b}": "1 xwww.a.comy www.a.com",
    "$${host} $host $$ $$${host}": "${host} $host $ $www.a.com",
}


def lookup(name, _):
    return "www.a.com" if name == "host" else ""


@pytest.mark.parametrize("text", RESULTS)
def test_string_functions(text):
    assert expand(text, lookup) == RESULTS[text]


@pytest.mark.parametrize("text", ["${}", "${a", "${a.b}", "${a-b}", "${a:=b", "${a/b}", "${a[0]}", "${a#}"])
def test_malformed_expression_is_refused(text):
    with pytest.raises(RenderError) as failure:
        expand(text, lookup)

    assert failure.value.sync_error == "substitution-failed"
