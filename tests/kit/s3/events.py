"""A webhook on loopback, and the checker for the events of a bucket with versioning."""
import contextlib
import json
import socket
import threading
import time
import urllib.parse

from kit.s3.client import document
from kit.system import free_port
from kit.wait import wait_for

ALL_EVENTS = ['s3:ObjectCreated:*', 's3:ObjectRemoved:*', 's3:ObjectTagging:*', 's3:LifecycleExpiration:*']
LOST = 'dfs:EventsLost'
COMPLETE = 'every change has an event, or is counted as lost'
TRUTHFUL = 'no event or loss is reported for a change that has not taken effect'


def arn(target):
    return f'arn:aws:sqs:::{target}'


def rule(target, events=ALL_EVENTS, name=None, **filters):
    return {'Id': name, 'Queue': arn(target), 'Event': events,
            'Filter': {'S3Key': {'FilterRule': [{'Name': n, 'Value': v} for n, v in filters.items()]}} if filters else None}


def put_rules(s3, bucket, *rules):
    return s3.put(bucket, '', document('NotificationConfiguration', {'QueueConfiguration': list(rules)}), notification='')


def key_of(record):
    return urllib.parse.unquote_plus(record['s3']['object']['key'])


class Webhook:
    """`respond(record, connection)` returns a status, or None to close the connection.  `requests` has (time, head, record) of everything
    that has arrived, and `accepted` the records that have got 200, by their sequencer."""

    def __init__(self, respond=None, tls=None, host='127.0.0.1', port=None):
        self.respond, self.tls, self.requests, self.accepted = respond, tls, [], {}
        self.listener = socket.create_server((host, port or free_port()), backlog=128)
        self.url = f'{"https" if tls else "http"}://{host}:{self.listener.getsockname()[1]}/hook?a=b'
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def serve(self, connection):
        with contextlib.suppress(OSError):
            if self.tls:
                connection = self.tls.wrap_socket(connection, server_side=True)
            with connection, connection.makefile('rb') as stream:
                while self.serve_one(connection, stream):
                    pass

    def serve_one(self, connection, stream):
        head = ''
        while (line := stream.readline().decode()) not in ('', '\r\n'):
            head += line
        if not line or len(body := stream.read(length := int(head.split('Content-Length: ')[1].split()[0]))) < length:
            return False
        record, = json.loads(body)['Records']
        self.requests.append((time.time(), head, record))
        status = self.respond(record, connection) if self.respond else 200
        if status == 200:
            self.accepted[record['s3']['bucket']['name'], record['s3']['object']['sequencer']] = record
        if status:
            connection.sendall(b'HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n' % status)
        return bool(status)

    def records(self, bucket):
        """Those that were accepted, in the order of their sequencers."""
        return [record for (name, _), record in sorted(self.accepted.copy().items()) if name == bucket]

    def wait(self, bucket, count, **options):
        wait_for(f'{count} events of {bucket}', lambda: len(self.records(bucket)) >= count,
                 explain=lambda: str(self.records(bucket)), **options)
        return self.records(bucket)


def queues(endpoint, bucket):
    return [q for q in json.loads(endpoint.must('s3', 'target', 'list', '-json'))['Queues'] if q['Bucket'] == bucket]


def versions_of(s3, bucket):
    """The (key, version id, is a marker) of all versions."""
    found, marker = set(), {}
    while True:
        page = s3.get(bucket, versions='', **marker).must()
        found |= {(row['Key'], row['VersionId'], kind != 'Version') for kind in ('Version', 'DeleteMarker') for row in page.rows(kind)}
        if page.text('IsTruncated') != 'true':
            return found
        marker = {'key-marker': page.text('NextKeyMarker'), 'version-id-marker': page.text('NextVersionIdMarker')}


def check_events(webhook, bucket, versions, acknowledged):
    """For a bucket in which no version was ever removed, so that `versions` are exactly the changes that have taken effect.  `acknowledged`
    are those of which a client knows.  Returns the rules that are broken, each with its evidence."""
    def change(record):
        return key_of(record), record['s3']['object']['versionId'], record['eventName'] == 'ObjectRemoved:DeleteMarkerCreated'
    sent = [record for _, _, record in webhook.requests if record['s3']['bucket']['name'] == bucket]
    invented = {change(record) for record in sent if record['eventName'] != LOST} - versions
    missing = (versions | acknowledged) - {change(record) for record in webhook.records(bucket) if record['eventName'] != LOST}
    lost = sum(record['eventsLostData']['count'] for record in webhook.records(bucket) if record['eventName'] == LOST)
    broken = {}
    if len(missing) > lost:
        broken[COMPLETE] = f'{len(missing)} have no event, and {lost} are counted: {sorted(missing)[:5]}'
    if invented or lost > len(missing):
        broken[TRUTHFUL] = f'{len(missing)} have no event, {lost} are counted, and these have not taken effect: {sorted(invented)[:5]}'
    return broken
