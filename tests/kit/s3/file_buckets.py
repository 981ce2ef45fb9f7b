"""A server with both gateways, for buckets that serve the files of a file system."""
from kit.s3.servers import S3Server
from kit.system import free_port


class FileBucketServer(S3Server):
    """A `dfs server -s3 -fs`.  It is created stopped."""

    def __init__(self, dfs, options=(), env=None):
        super().__init__(dfs, [*options, '-fs', f'-fs.port.peer={free_port()}'], env)

    def up(self):
        super().up()
        self.wait(f'the file systems of {self}', lambda: self.command('fs', 'ls')[0] == 0)
        return self

    def bind_new(self, name, *options):
        """Creates the subvolume team/NAME, and a bucket of that name which serves it."""
        self.must('fs', 'create', 'team/' + name)
        self.must('s3', 'bucket', name, '-fs=team/' + name, *options)
        return name
