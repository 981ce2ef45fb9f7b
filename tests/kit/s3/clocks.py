"""Objects whose life depends on the time."""
import email.utils
import time

from kit.s3.client import document
from kit.s3.servers import S3Endpoint

LOCK = {'ObjectLockEnabled': 'Enabled', 'Rule': {'DefaultRetention': {'Mode': 'COMPLIANCE', 'Days': 7}}}
EXPIRY = {'Rule': [{'ID': 'old', 'Status': 'Enabled', 'Filter': {'Prefix': ''}, 'Expiration': {'Days': 30}}]}


class Dated:
    """So many buckets each have an object that expires after 30 days, and as many a version that is locked for 7 days."""

    KEPT, GONE = ({200}, {403}), ({404}, {204})

    def __init__(self, node: S3Endpoint, buckets: int) -> None:
        self.node, self.versions = node, {}
        with node.client() as s3:
            self.logs = [s3.create_bucket(f'logs{i}') for i in range(buckets)]
            for i, bucket in enumerate(self.logs):
                s3.put(bucket, '', document('LifecycleConfiguration', EXPIRY), lifecycle='').must()
                s3.put(bucket, 'today', b'log').must()
                vault = s3.create_bucket(f'vault{i}', {'x-amz-bucket-object-lock-enabled': 'true'})
                s3.put(vault, '', document('ObjectLockConfiguration', LOCK), **{'object-lock': ''}).must()
                self.versions[vault] = s3.put(vault, 'contract', b'signed').must().version

    def state(self, now: float | None = None) -> tuple[set[int], set[int]]:
        """The statuses of reads of the objects, and of deletes of the versions.  `now` is the client's time."""
        self.node.wait('the S3 port', lambda: self.node.listens(self.node.s3_port))
        with self.node.client() as s3:
            reads = {s3.request('GET', bucket, 'today', now=now).status for bucket in self.logs}
            return reads, {s3.request('DELETE', vault, 'contract', query={'versionId': v}, now=now).status
                           for vault, v in self.versions.items()}

    def error_of_new_dates_s(self, through: S3Endpoint) -> float:
        """Writes an object into each bucket, and returns the largest error of their dates."""
        errors = []
        with through.wait_serving().client() as s3:
            for bucket in self.logs:
                s3.put(bucket, 'new', b'new').must()
                date = email.utils.parsedate_to_datetime(s3.head(bucket, 'new').must().headers['last-modified'])
                errors.append(abs(date.timestamp() - time.time()))
        return max(errors)
