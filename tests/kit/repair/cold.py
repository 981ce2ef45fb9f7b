"""Full volumes of a collection that has a cold disk type, in a cluster with volumes of 1 MiB."""
from kit.dat import volume_of
from kit.placement import MixedDisks, marked

COLLECTION, FILES, FILE_BYTES = 'logs', 8, 128 << 10


class ColdCluster(MixedDisks):
    def __init__(self, dfs, masters=1, servers=3, master_options=(), server_options=(), env=None):
        super().__init__(dfs, masters, servers, ['-volumeSizeLimitMB=1', *master_options], server_options, env)

    def set_cold(self, *options):
        return self.set_policy(COLLECTION, '-disk=ssd', *options)

    def volume_with(self, tag, rng, count=FILES):
        """Writes so many marked files into one volume, which FILES fill.  Returns (volume id, {fid: data})."""
        contents = [marked(tag, FILE_BYTES, rng) for _ in range(count)]
        fids = self.put_together(contents, query=f'collection={COLLECTION}')
        volume_id = volume_of(fids[0])
        self.wait('the heartbeats', lambda: self.ask_leader(f'/vol/ls?volumeId={volume_id}')['Volumes'][0]['Files'] >= count)
        return volume_id, dict(zip(fids, contents))
