"""The requests with which the web UI lists a bucket's trash and restores from it."""
import urllib.parse

DENIED, RESTORED = (403, 'AccessDenied'), (204, None)


def page(client, bucket, **query):
    return client.get(bucket, **{'dfs-trash': '', **{name.replace('_', '-'): value for name, value in query.items()}})


def trash(client, bucket, **query):
    """The keys and ids of all pages.  A common prefix has no id."""
    found, token = [], ''
    while token is not None:
        response = page(client, bucket, continuation_token=token, **query).must()
        found += zip(response.texts('Deleted/Key'), response.texts('Deleted/Id'))
        found += [(prefix, None) for prefix in response.texts('CommonPrefixes/Prefix')]
        token = response.text('NextContinuationToken')
    return [(urllib.parse.unquote(key), entry) for key, entry in found]


def restore(client, bucket, key, entry, headers=None):
    return client.post(bucket, key, headers={'x-amz-dfs-value': entry, **(headers or {})}, **{'dfs-trash': ''}).outcome


def discard(client, bucket, key, headers=None):
    """Writes an object, deletes it, and returns its id in the trash."""
    client.put(bucket, key, key.encode(), headers).must()
    client.delete(bucket, key).must()
    return trash(client, bucket, prefix=key)[0][1]


def reach(client, admin, bucket):
    """The keys that the client lists, and those that it restores when it tries every id that the admin sees."""
    listed = [key for key, _ in trash(client, bucket)]
    return listed, [key for key, entry in trash(admin, bucket) if restore(client, bucket, key, entry) == RESTORED]
