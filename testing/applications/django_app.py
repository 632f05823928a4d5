"""The Django application that gunicorn serves."""

import hashlib

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path
from django.views.decorators.gzip import gzip_page

ASSET_FOLDERS = ["static/admin", "static/shop", "media", "vendor", "themes/dark", "i18n"]
CSV = "".join(f"{number},widget,in stock\n" for number in range(5000))


def page(_request: HttpRequest) -> HttpResponse:
    scripts = "".join(f'<script src="/{folder}/asset.js"></script>' for folder in ASSET_FOLDERS)
    return HttpResponse(
        f'<!doctype html><link rel="icon" href="data:,"><script>loaded = []</script>{scripts}'
    )


def asset(_request: HttpRequest, folder: str) -> HttpResponse:
    return HttpResponse(f"loaded.push({folder!r})", content_type="text/javascript")


def upload(request: HttpRequest) -> HttpResponse:
    body = request.read()
    # Reading what Django ignores keeps this from being a response during the upload.
    request.META["wsgi.input"].read()
    return HttpResponse(describe(body))


def describe(body: bytes) -> str:
    return f"{len(body)} bytes, {hashlib.sha256(body).hexdigest()}"


def early(_request: HttpRequest, status: int) -> HttpResponse:
    """Responds without reading the request's body."""
    return HttpResponse("early", status=status, headers={"Location": "/shop/page/", "Content-Length": 5})


@gzip_page
def export(request: HttpRequest) -> HttpResponse:
    headers = {"Seen-Accept-Encoding": request.headers.get("Accept-Encoding", "")}
    return HttpResponse(CSV, content_type="text/csv", headers=headers)


def image(request: HttpRequest, source: str) -> HttpResponse:
    return HttpResponse(request.META["RAW_URI"])


urlpatterns = [
    path("shop/page/", page),
    path("<path:folder>/asset.js", asset),
    path("upload", upload),
    path("early/<int:status>", early),
    path("export.csv", export),
    path("images/<path:source>", image),
]

settings.configure(ROOT_URLCONF=__name__, SECRET_KEY="test", ALLOWED_HOSTS=[".localhost"])
application = get_wsgi_application()
