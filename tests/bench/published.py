"""What the systems' own pages say, as requests or operations a second and MiB/s; clusters and disks of their time."""

# seaweedfs 0.76, one machine, RAID10 of six disks: (size, clients, operation): requests/s
BLOBS = {
    (1000000, 16, 'write'): 340.11,   # 40,000 of them, past the cliff; 1,173.36 for the first 10,000
    (1000000, 16, 'read'): 2305.66,
    (1000000, 100, 'write'): 1468.89,
    (1024, 100, 'write'): 7534.50,
}

# CubeFS, one client: (pattern, block): IOPS at 1, 4, 16, 64 processes
CUBEFS_PROCS = (1, 4, 16, 64)
CUBEFS = {
    ('read', '128k'): (2552, 9158, 27000, 21000),
    ('write', '128k'): (948, 3783, 12900, 23200),
    ('randread', '4k'): (3979, 19500, 78700, 127000),
    ('randwrite', '4k'): (1982, 11100, 42100, 110000),
}

# rados bench, ten seconds, objects of 4 MiB: (mode, requests under way): MiB/s
RADOS = {('write', 16): 382.09, ('seq', 16): 1111.06, ('rand', 16): 1577.54, ('write', 4): 170.51}

# iozone, records of 32 KiB: (clients, threads): operation: ops/s on Quobyte and on BeeGFS, or with three clients on BeeGFS
IOZONE = {
    (1, 1): {'write': (201, 1025), 'rewrite': (248, 1047), 'read': (736, 1031), 'reread': (753, 1033), 'random read': (788, 935),
             'random write': (339, 1022)},
    (1, 15): {'write': (796, 3718), 'rewrite': (1182, 3745), 'read': (1841, 3771), 'reread': (1860, 3771), 'random read': (3682, 3771),
              'mixed': (1584, 6346), 'random write': (1538, 3721)},
    (3, 15): {'write': 7648, 'rewrite': 6076, 'read': 11289, 'reread': 11296, 'random read': 10888, 'mixed': 8260, 'random write': 6074},
}

# Sheepdog 0.7.4 in a guest, six nodes with one SATA disk each, no cache: (fio's pattern, depth): IOPS
SHEEPDOG_RANDOM = {('randread', 1): 'about 100', ('randread', 10): '230 to 250', ('randrw', 1): '80 to 100', ('randrw', 10): '180 to 250'}
# The same with iozone: record size: MiB/s of writing and of reading
SHEEPDOG_SEQUENTIAL = {'16k': '13 to 14 / 25', '512k': '30 to 35 / 125 to 140', '4m': '30 to 35 / 125 to 140'}
