"""Makes any Python verify certificates by RFC 5280, as 3.13 does by default."""

import ssl

wrap_socket = ssl.SSLContext.wrap_socket


def wrap_strictly(context, *arguments, **options):
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return wrap_socket(context, *arguments, **options)


ssl.SSLContext.wrap_socket = wrap_strictly
