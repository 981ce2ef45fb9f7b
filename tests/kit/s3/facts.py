"""Describes the response to a GET in a form that a fixture can store, and that later releases can only add to."""
import hashlib

HEADERS = ('etag', 'last-modified', 'content-type', 'cache-control', 'x-amz-meta-', 'x-amz-version-id', 'x-amz-checksum-', 'x-amz-object-lock-',
           'x-amz-server-side-encryption', 'x-amz-tagging-count', 'x-amz-expiration')


def leaves(element, path=''):
    path += '/' + element.tag
    return [x for child in element for x in leaves(child, path)] if len(element) else [f'{path}={element.text or ""}']


def facts_of(s3, bucket, key, headers, query):
    """A list of lines: the status, and the values of an XML document or else the stored headers and a hash of the body."""
    r = s3.get(bucket, key, headers, **query)
    if r.status >= 300:
        return [f'{r.status} {r.code}']
    if r.body.startswith(b'<?xml'):
        return [str(r.status), *leaves(r.xml)]
    return [str(r.status), hashlib.sha256(r.body).hexdigest(), *(f'{n}: {v}' for n, v in r.headers.items() if n.startswith(HEADERS))]
