"""The pytest plugin of `run.py --file-buckets`.  It binds each bucket that the suite creates to a subvolume of its own, and ends the report
with a line `REFUSED test` for each test that has asked for a feature which file buckets refuse."""
import hashlib
import os
import re
import subprocess

import botocore.handlers

REFUSED_OPERATION = re.compile('Versioning|ObjectLock|Retention|LegalHold|Lifecycle|Encryption|Notification')
REFUSED_PARAMETER = re.compile('ObjectLock|ServerSideEncryption|SSE')
refused = set()


def dfs(*words):
    return subprocess.run([os.environ['DFS_PROGRAM'], *words, '-master=' + os.environ['DFS_MASTERS']], capture_output=True, text=True)


def note_refusal():
    refused.add(os.environ['PYTEST_CURRENT_TEST'].rpartition(' ')[0])


def keep_parameters(params, context, **_):
    context['parameters'] = dict(params)


def note_encryption(request, **_):
    """Some tests add these headers themselves."""
    request.context['is_encrypted'] = any('server-side-encryption' in name.lower() for name in request.headers)


def bind(bucket, has_lock):
    """A bucket that is created again finds its subvolume."""
    subvolume = 'team/' + hashlib.sha256(bucket.encode()).hexdigest()[:16]
    dfs('fs', 'create', subvolume)
    result = dfs('s3', 'bucket', bucket, '-fs=' + subvolume, '-implicitDirs=false')
    if result.returncode != 0:
        if has_lock:
            note_refusal()
        raise RuntimeError(result.stderr)


def on_response(http_response, model, context, **_):
    parameters = context['parameters']
    if model.name == 'CreateBucket' and http_response.status_code == 200:
        bind(parameters['Bucket'], parameters.get('ObjectLockEnabledForBucket'))
    if http_response.status_code == 501 and (context.get('is_encrypted') or REFUSED_OPERATION.search(model.name) or
                                             any(map(REFUSED_PARAMETER.match, parameters))):
        note_refusal()


def pytest_configure():
    botocore.handlers.BUILTIN_HANDLERS.extend([('before-parameter-build.s3', keep_parameters), ('request-created.s3', note_encryption),
                                               ('after-call.s3', on_response)])


def pytest_terminal_summary(terminalreporter):
    for name in sorted(refused):
        terminalreporter.write_line('REFUSED ' + name)
