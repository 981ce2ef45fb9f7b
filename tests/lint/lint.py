#!/usr/bin/env python3
"""What reviewers should not have to look for.  Closes with one line: N passed, N failed.

usage: lint.py [--build DIR] [--only WORD[,WORD ...]]

Each check_* function below is one check: it yields a line for each thing that is wrong.  --build is where the program and its
objects are (for `dfs help`, generated headers and nm).
"""
import argparse
import ast
import concurrent.futures
import fnmatch
import functools
import glob
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile

import csource
import links
import options
import script_rules

ROOT = options.ROOT
sys.path.append(os.path.join(ROOT, 'tests'))
import durations  # noqa: E402
import examples  # noqa: E402
import steps  # noqa: E402
from kit import exemptions  # noqa: E402
from kit.system import ruff_binary  # noqa: E402

MODULES = steps.MODULES
# Which folders a folder may include from.  master, volume, bench and gateway meet on the wire, never in an include.
MAY_INCLUDE = {
    'needle': {'needle'},
    'net': {'net', 'needle'},
    'volume': {'volume', 'net', 'needle'},
    'master': {'master', 'net', 'needle'},
    'bench': {'bench', 'net', 'needle'},
    'gateway': {'gateway', 'net', 'needle'},
    'conf': set(MODULES) - {'cli'},
    'cli': set(MODULES),
}
# The directories of the volume server, the lowest first.  Each may use those before it and the engine, never those after it.
SERVER_ORDER = [*(f'volume/{part}' for part in (
    'base', 'sets', 'http', 'replica', 'shards', 'read', 'write', 'legacy', 'maintenance', 'holder', 'legacy_shards',
    'encoding', 'repair', 'heartbeat', 'disks', 'health', 'grpc', 'undelete')), 'volume']
# The directories of the master, in the same way.
MASTER_ORDER = [*(f'master/{part}' for part in (
    'topology', 'raft', 'restore', 'base', 'machines', 'growth', 'sets', 'lookup', 'policy', 'assign', 'vacuum', 'journals',
    'repair', 'coding', 'adoption', 'admin', 'heartbeat', 'inventory', 'health', 'api')), 'master']
# The layers of the storage engine, in the same way.  Its root, which is among them, has only public headers.
ENGINE_ORDER = [os.path.normpath(f'volume/engine/{part}') for part in (
    'base', 'cache', 'map', '.', 'digest', 'core', 'records', 'location', 'files', 'shards', 'open', 'replica', 'trash', 'coded',
    'read', 'append', 'raw', 'vacuum', 'move', 'store', 'scrub')]
# The only files of master/ that may name struct master_server.
MASTER_OWNERS = {f'master/{name}' for name in ('master.h', 'master_server.h', 'master_server.c', 'wiring.c', 'leadership.c')}
# The only files of volume/ that may name struct volume_server.
SERVER_OWNERS = {'volume/volume_server.c', 'volume/volume_server.h'}
# The two halves of volume/, and the headers through which the first uses the second.
SERVER = set(SERVER_ORDER)
ENGINE = set(ENGINE_ORDER)
ENGINE_FACE = {f'volume/engine/{name}.h' for name in (
    'store', 'needle_io', 'stage',
    'store_health', 'store_loss', 'store_slots', 'store_usage', 'core/open_files', 'lifetime_stamp',
    'read/cached_read', 'read/listed_reads',
    'location_journal_dir',
    'store/location_preview',
    'store/location_returned',
    'store_directories',
    'trash/trash',
    'store_quarantine',
    'store_space',
    'store_speed',
    'store_tenants', 'base/disk_queue',
    'store_replica',
    'store_raw',
    'raw/store_legacy',
    'files/volume_vif', 'files/json_trailer', 'location/checked_file',
    'store_entries',
    'replica/file_listing',
    'injected_bugs',
    'damage_mark',
    'move/store_move',
    'store_shards',
    'store_coded',
    'shard_source',
)} | {f'volume/{name}.h' for name in ('backup/backup_reader', 'backup/index_mark', 'backup/key_runs', 'tools/choice', 'tools/tools')}
# Plain values, which those headers include.
ENGINE_VALUES = {f'volume/engine/{name}.h' for name in ('cluster_mark', 'base/needle_value', 'volume_info', 'writer_cmd')}
# What a folder may include of its own module, folders or single headers; a folder always may include from itself.
TENANT_LOAD = {'gateway/client_load.h', 'gateway/tenant_sizes.h', 'gateway/throttles.h'}
# What a service may use of the peer port and the relays.
PEER_FACE = {'gateway/map/peer/peer_buffer.h', 'gateway/map/peer/senders.h', 'gateway/map/relays/relays.h'}
S3_BASE = {*TENANT_LOAD, 'gateway/journal', 'gateway/map', 'gateway/map/partitions', 'gateway/s3/base', 'gateway/service'}
DIRECTORY_MAY_INCLUDE = {
    'needle': set(),
    'needle/erasure': {'needle'},
    'conf/parsers': set(),
    'conf/security': {'conf', 'conf/parsers'},
    'conf/provision': {'conf'},
    'conf': {'conf/parsers', 'conf/provision', 'conf/security'},
    'net': {'net/sys', 'net/text'},
    'net/auth': {'net', 'net/clock', 'net/grpc/grpc.h', 'net/http', 'net/sys', 'net/text', 'net/tls/encryption.h', 'net/tls/tls.h'},
    'net/client': {'net/cluster/uuid.h', 'net/health/advice.h', 'net/health/findings.h', 'net/health/probe_padding.h',
                   'net', 'net/auth/tokens.h', 'net/grpc/grpc_caller.h', 'net/health/placement_error.h', 'net/health/quota_error.h',
                   'net/tls/encryption.h', 'net/tls/setup.h', 'net/tls/tls.h',
                   'net/clock', 'net/http', 'net/load/peer_speed.h', 'net/pb', 'net/sys', 'net/text'},
    'net/clock': {'net/sys', 'net/text/ascii.h'},
    'net/cluster': {'net/addr.h', 'net/cookie.h', 'net/http/http_util.h', 'net/pb', 'net/previous_release.h', 'net/sys', 'net/text',
                    'net/version.h',
                    'net/load/rate_limit.h'},
    'net/grpc': {'net', 'net/auth/proof.h', 'net/cluster', 'net/http', 'net/sys', 'net/text', 'net/tls/encryption.h',
                 'net/tls/tls.h'},
    'net/health': {'net', 'net/auth/gate.h', 'net/auth/security_notes.h', 'net/cluster/journal_register.h', 'net/sys/log.h',
                   'net/sys/disk.h', 'net/sys/guarded_call.h', 'net/sys/process.h', 'net/text', 'net/tls/setup.h'},
    'net/http': {'net', 'net/auth/proof.h', 'net/auth/tokens.h', 'net/load', 'net/sys', 'net/text', 'net/tls/context.h',
                 'net/tls/encryption.h', 'net/tls/tls.h'},
    'net/load': {'net/sys', 'net/text'},
    'net/page': {'net', 'net/health/events.h', 'net/health/findings.h', 'net/health/impact.h', 'net/http/http_util.h', 'net/sys', 'net/text'},
    'net/sys': {'net/text/ascii.h'},
    'net/text': set(),
    'net/tls': {'net', 'net/auth/security_notes.h', 'net/auth/security_options.h', 'net/clock', 'net/load/tenant.h', 'net/sys', 'net/text'},
    **{folder: {*SERVER_ORDER[:i]} | ENGINE_FACE for i, folder in enumerate(SERVER_ORDER)},
    **{folder: {*ENGINE_ORDER[:i]} for i, folder in enumerate(ENGINE_ORDER)},
    'volume/backup': {*ENGINE, *(f'volume/tools/{name}.h' for name in ('choice', 'console', 'tools'))},
    'volume/tools': {*ENGINE, 'volume/backup/backup_dir.h', 'volume/backup/catalog.h'},
    'volume/engine/map': {'volume/engine/base/epoch.h', 'volume/engine/base/needle_value.h'},
    **{folder: {*MASTER_ORDER[:i]} for i, folder in enumerate(MASTER_ORDER)},
    'master/raft': set(),
    'master/restore': {'master/raft'},
    'bench': {'bench/load', 'bench/report'},
    'bench/load': set(),
    'bench/mix': {'bench', 'bench/load', 'bench/objects', 'bench/report'},
    'bench/objects': {'bench', 'bench/load', 'bench/report'},
    'bench/records': {'bench', 'bench/load', 'bench/objects', 'bench/report'},
    'bench/s3': {'bench', 'bench/load', 'bench/mix', 'bench/report'},
    'bench/report': {'bench/load'},
    'gateway': set(),
    'gateway/journal': set(),
    'gateway/core': {*TENANT_LOAD, 'gateway/journal'},
    'gateway/map': {'gateway/journal'},
    'gateway/map/partitions': {'gateway/journal', 'gateway/map', 'gateway/map/peer', 'gateway/map/relays/relays.h'},
    'gateway/map/peer': {'gateway/buffer_pool.h', 'gateway/map', 'gateway/map/partitions/partitions.h', 'gateway/map/partitions/state.h',
                         'gateway/map/relays/relays.h'},
    'gateway/map/relays': {'gateway/map/partitions/partitions.h', 'gateway/map/partitions/state.h', 'gateway/map/peer/peer_request.h'},
    'gateway/service': {'gateway/journal', 'gateway/map', 'gateway/map/partitions'},
    'gateway/s3': {*S3_BASE, 'gateway/core', 'gateway/s3/api', 'gateway/s3/auth', 'gateway/s3/data', 'gateway/s3/load', 'gateway/s3/store',
                   'gateway/s3/admin', 'gateway/s3/provision', 'gateway/s3/ui'},
    'gateway/s3/admin': {*S3_BASE, 'gateway/fs/admin'},
    'gateway/s3/api': {*S3_BASE, 'gateway/s3/admin', 'gateway/s3/auth', 'gateway/s3/data', 'gateway/s3/load', 'gateway/s3/store/rows.h'},
    'gateway/s3/auth': S3_BASE,
    'gateway/s3/base': {*S3_BASE, 'gateway/fs/base/call.h'},
    'gateway/s3/data': {*S3_BASE, 'gateway', 'gateway/fs/base', 'gateway/s3/auth/payload.h', 'gateway/s3/load'},
    'gateway/s3/load': {*S3_BASE, 'gateway'},
    'gateway/s3/provision': {*S3_BASE, 'gateway/s3/admin', 'gateway/s3/api/operations.h', 'gateway/s3/auth'},
    'gateway/s3/store': {*S3_BASE, 'gateway/s3/admin/diagnosis.h', 'gateway/s3/auth/policy.h'},
    'gateway/s3/ui': set(),
    'gateway/fs/fuse': {'gateway/fs/base/acl.h', 'gateway/fs/mount/mount.h'},
    'gateway/fs/admin': {'gateway/fs/base', 'gateway/map/partitions', 'gateway/service'},
    'gateway/fs/base': {'gateway/journal/pin_scope.h', 'gateway/service', 'gateway/throttles.h'},
    'gateway/fs/relay': {'gateway/fs/base', 'gateway/fs/store/store.h', 'gateway/journal', 'gateway/map/partitions', 'gateway/service',
                         *PEER_FACE, *TENANT_LOAD},
    'gateway/fs/store': {*TENANT_LOAD, 'gateway/fs/base', 'gateway/journal', 'gateway/map', 'gateway/map/partitions', 'gateway/service',
                         'gateway/s3/base/part_list.h', *PEER_FACE},
    'gateway/fs/objects': {'gateway/fs/base/conflict_name.h', 'gateway/fs/base/injected_bugs.h', 'gateway/fs/base/inode_acls.h',
                           'gateway/fs/store', 'gateway/s3/base/call.h', 'gateway/s3/base/error.h',
                           'gateway/s3/base/etag.h', 'gateway/s3/base/gateway.h', 'gateway/s3/base/metadata_rules.h',
                           'gateway/s3/base/object_key.h', 'gateway/s3/base/part_list.h', 'gateway/s3/base/parts.h',
                           'gateway/s3/base/percent_encoding.h', 'gateway/s3/base/public_access.h', 'gateway/service/grants.h'},
    'gateway/fs/mount': {'gateway/buffer_pool.h', 'gateway/fs/base', 'gateway/fs/store/store.h', 'gateway/journal', 'gateway/map/partitions',
                         'gateway/service', *PEER_FACE},
    'gateway/fs': {'gateway/core', 'gateway/fs/base', 'gateway/fs/relay', 'gateway/fs/store', 'gateway/journal', 'gateway/map/partitions',
                   'gateway/fs/admin', 'gateway/fs/objects/objects.h', 'gateway/service', *PEER_FACE, *TENANT_LOAD},
    'gateway/nbd': {'gateway', 'gateway/core', 'gateway/journal', 'gateway/nbd/vdisk'},
    'gateway/nbd/vdisk': {'gateway', 'gateway/journal'},
    'gateway/tools/journal': {'gateway/journal', 'gateway/map', 'gateway/map/partitions', 'gateway/nbd/disk_names.h',
                              'gateway/nbd/trash_sweeper.h', 'gateway/nbd/vdisk/vdisk.h', 'gateway/service'},
    'gateway/tools/fs': {'gateway/fs/admin', 'gateway/fs/base', 'gateway/fs/store/rows.h', 'gateway/fs/store/store.h',
                         'gateway/journal/pin_scope.h', 'gateway/service', 'gateway/tools/journal'},
    'gateway/tools/nbd': {'gateway/nbd/disk_names.h', 'gateway/nbd/vdisk/vdisk.h', 'gateway/tools/journal'},
    'cli': {'cli/admin', 'cli/csi', 'cli/daemon', 'cli/fs', 'cli/journal', 'cli/backup', 'cli/mount', 'cli/nbd', 'cli/restore', 'cli/s3',
            'cli/undo', 'cli/restore/offline/revocations.h', 'cli/machine',
            'cli/restore/offline/offline_tenants.h', 'cli/s3/import/import.h', 'cli/nbd/attach/attach_command.h',
            'cli/du/du.h', 'cli/nbd/attach/detach_command.h', 'cli/setup/setup_commands.h'},
    'cli/admin': set(),
    'cli/backup': {'cli/admin', 'cli/journal', 'cli/machine/machine_start.h', 'cli/s3', 'cli/undo/since.h'},
    'cli/csi': {'cli/admin', 'cli/csi/block', 'cli/fs', 'cli/mount', 'cli/restore/clone.h'},
    'cli/csi/block': {'cli/csi', 'cli/fs', 'cli/nbd', 'cli/nbd/attach'},
    'cli/daemon': {'cli/journal/journal_tool.h', 'cli/journal/ssd_flush.h', 'cli/machine/key_agent.h', 'cli/machine/machine_start.h',
                   'cli/version.h'},
    'cli/du': {'cli/admin', 'cli/fs', 'cli/nbd/disk_undo.h', 'cli/s3'},
    'cli/files': {'cli/admin', 'cli/undo/since.h'},
    'cli/fs': {'cli/admin', 'cli/files/kept_file.h', 'cli/journal', 'cli/mount/mount_point.h', 'cli/mount/mount_source.h',
               'cli/s3/holder_call.h', 'cli/undo'},
    'cli/journal': {'cli/admin', 'cli/backup/backup_pins.h', 'cli/backup/saved.h'},
    'cli/machine': {'cli/admin', 'cli/daemon/daemon.h', 'cli/daemon/found_dirs.h', 'cli/daemon/notify.h', 'cli/daemon/protection_record.h',
                    'cli/daemon/waiting_master.h', 'cli/s3/s3_commands.h'},
    'cli/mount': {'cli/admin', 'cli/daemon/notify.h', 'cli/fs', 'cli/machine/key_agent.h'},
    'cli/nbd': {'cli/admin', 'cli/backup/saved.h', 'cli/undo/since.h', 'cli/undo/undo_words.h', 'cli/fs/fs_key_file.h',
                'cli/journal/plan_option.h', 'cli/undo/wipe.h'},
    'cli/nbd/attach': {'cli/admin', 'cli/fs/fs_key_file.h', 'cli/fs/known_gateways.h', 'cli/mount/mount_process.h', 'cli/nbd/disk_undo.h'},
    'cli/restore': {'cli/admin', 'cli/fs', 'cli/journal', 'cli/backup/pin_check.h', 'cli/backup/saved.h', 'cli/nbd', 'cli/s3',
                    'cli/backup/backup_pins.h', 'cli/backup/tenants.h', 'cli/undo/since.h', 'cli/undo/trash_client.h'},
    'cli/restore/offline': {'cli/admin', 'cli/backup/backup_pins.h', 'cli/backup/pin_check.h', 'cli/journal', 'cli/restore',
                            'cli/backup/point_holds.h', 'cli/backup/tenants.h', 'cli/s3/audit.h', 'cli/s3/withheld.h'},
    'cli/s3': {'cli/admin', 'cli/journal', 'cli/undo', 'cli/fs/fs_address.h', 'cli/fs/fs_open.h'},
    'cli/s3/import': {'cli/admin', 'cli/s3'},
    'cli/setup': {'cli/admin', 'cli/machine'},
    'cli/undo': {'cli/admin'},
}
# needle is bytes in memory: nothing that could reach a file, a socket, a clock or another thread.
NEEDLE_HEADERS = {'assert.h', 'ctype.h', 'endian.h', 'errno.h', 'inttypes.h', 'isa-l/crc.h', 'isa-l.h', 'limits.h', 'nmmintrin.h',
                  'isa-l/erasure_code.h',
                  'pthread.h', 'stdatomic.h', 'stdarg.h', 'stddef.h', 'stdint.h', 'stdio.h', 'stdlib.h', 'string.h',
                  'strings.h', 'sys/auxv.h', 'arm_acle.h', 'cpuid.h'}

# The tests' variables that `dfs` itself obeys.
RELEASE_TEST_VARIABLES = {'DFS_TEST_ROTATIONAL', 'DFS_TEST_TIMER_FACTOR', 'DFS_TEST_VERIFY'}

LINE_MAX = 132
LINE_MAX_TESTS = 144  # tables of cases
MAN_EXAMPLE_MAX = 67  # what man leaves of 80 columns
FILE_LINES_MAX = 1200
TABLES = {'conf/option_table.c'}  # files that have only rows of data, and so no limit on their lines
FUNCTION_LINES_MAX = 200
FUNCTION_LINES_TOLD = 100
RESULTS_BYTES_MAX = 15000
# Files that call one another can only be understood together.
KNOT_FILES_MAX = 5
# Two state machines that are spread over several files: a read, and a connection.  To be made smaller, never larger.
KNOT_FILES_MORE = {'volume/read': 8, 'net/http': 7}
# These files are older than the rule, and give only a first field by its position.
MAY_MIX_INITIALIZERS = {'net/client/master_client.c', 'net/http/http_client_request.c'}

FILE_CALLS = r'''open openat openat2 open64 creat fopen fopen64 fdopen freopen opendir fdopendir readdir scandir nftw ftw glob
    read readv pread pread64 preadv preadv2 preadv64v2 write writev pwrite pwrite64 pwritev pwritev2 pwritev64
    fsync fdatasync sync syncfs sync_file_range fallocate fallocate64 posix_fallocate posix_fallocate64 ftruncate ftruncate64
    truncate stat fstat lstat fstatat statx stat64 fstat64 statvfs fstatvfs statvfs64 fstatvfs64 statfs fstatfs rename renameat
    renameat2 link linkat symlink unlink unlinkat remove mkdir mkdirat rmdir mkstemp mkostemp mkdtemp tmpfile realpath chmod
    fchmod access faccessat flock lockf mmap mmap64 munmap msync mincore posix_fadvise posix_fadvise64 copy_file_range close
    io_uring_setup io_uring_enter'''.split()
CLOCK_CALLS = 'clock_gettime gettimeofday time clock nanosleep clock_nanosleep usleep sleep'.split()
RANDOM_CALLS = r'rand rand_r random srandom srand drand48 lrand48 getrandom getentropy randombytes_\w+ arc4random\w*'.split()
SOCKET_CALLS = r'''socket socketpair connect bind listen accept accept4 getsockname getpeername getsockopt setsockopt shutdown
    recv recvfrom recvmsg recvmmsg send sendto sendmsg sendmmsg sendfile sendfile64 splice'''.split()
SEAMS = ((FILE_CALLS, 'a file call'), (SOCKET_CALLS, 'a socket call'), (CLOCK_CALLS, 'the clock'), (RANDOM_CALLS, 'randomness'))
# The last line: what has one answer for all threads.
BANNED_CALLS = '''strcpy strcat sprintf vsprintf gets strtok atoi atol atof alloca system popen tmpnam mktemp
    asctime ctime gmtime localtime gethostbyname inet_ntoa strsignal ttyname'''.split()
# libevent's HTTP, its buffers and its locks: the data path is raw events, and a base belongs to one thread.
BANNED_EVENT = re.compile(r'\b(evhttp_\w+|bufferevent_\w+|evthread_use_pthreads|event2/(?:http|bufferevent|thread)\w*\.h)')

# The doors to the world: file -> calls it may make, and why.
DOORS = {
    'net/sys/disk_posix.c': (FILE_CALLS, 'the table of file calls itself'),
    'net/sys/disk.c': (['statx', 'fstatfs'], 'what kind of file system it is; a failure changes nothing'),
    'net/sys/disk_ring.c': (['fstatfs'], 'whether a file system suits the ring; a failure leaves its reads to threads'),
    'net/sys/clock.c': (CLOCK_CALLS, 'the clock'),
    'net/sys/thread.c': (['clock_gettime'], "the kernel's own time, for the end of a wait"),
    'net/sys/roll_call.c': (['clock_gettime'], "a thread's processor time"),
    'net/sys/own_fault.c': (['close', 'mmap', 'munmap'], 'eventfds and memory without a file, to see whether there are any'),
    'net/sys/cgroup.c': (['fopen'], '/proc and /sys'),
    'net/sys/process.c': (['fopen', 'stat', 'opendir', 'readdir'], '/proc'),
    'net/sys/peer_user.c': (['socket', 'send', 'recv', 'close'], 'a query of sock_diag'),
    'net/sys/rand.c': (RANDOM_CALLS, 'the source of randomness'),
    'net/sys/sock.c': ([*SOCKET_CALLS, 'close', 'pread', 'lstat', 'unlink', 'chmod'],
                       'sockets, files that sendfile() cannot take, and the file of a Unix socket'),
    'net/sys/log.c': (['open', 'write', 'writev', 'close'], 'log lines'),
    'net/sys/loop.c': (['read', 'write', 'close', 'mmap', 'munmap'], 'the eventfd of a mailbox; scratch memory'),
    'net/sys/fiber.c': (['mmap', 'munmap'], 'stacks'),
    'net/chunk_pool.c': (['mmap', 'munmap'], 'memory without a file'),
    'gateway/buffer_pool.c': (['mmap', 'munmap'], 'memory without a file'),
    'volume/engine/map/needle_map_mem.c': (['mmap', 'munmap'], 'memory without a file'),
    'volume/engine/cache/writeback.c': (['read', 'write', 'close'], 'the eventfd that wakes the flusher'),
    'volume/maintenance/dir_watch.c': (['read', 'close'], 'inotify'),
    'volume/read/image_scale.c': (['open', 'write', 'pread', 'fstat', 'close', 'mmap', 'munmap'],
                                  'files in memory, for the process that scales a picture'),
    'volume/read/image_sandbox.c': (['fopen'], '/proc/self/oom_score_adj'),
    'volume/read/image_worker.c': (['write', 'fstat', 'mmap'], 'standard input and output of that process'),
    'net/sys/mounts.c': (['realpath', 'access', 'lstat'], 'finding the mount of a data directory, and whether it can be created'),
    'volume/engine/store/location_open.c': (['realpath'], 'the name of a data folder, once, at opening'),
    'cli/nbd/disk_copy.c': (['linkat'], 'gives an exported image its name'),
    'cli/nbd/attach/device.c': (['socket', 'socketpair', 'setsockopt', 'send', 'recv', 'open', 'read', 'write', 'close', 'glob'],
                                "netlink, the kernel's socket, the device and /sys"),
    'cli/nbd/attach/attach_lock.c': (['mkdir', 'open', 'pread', 'pwrite', 'close'], 'the lock file of a relay'),
    'cli/nbd/attach/device_users.c': (['glob', 'stat', 'fopen', 'open', 'close', 'fsync', 'syncfs'], 'the device, its mounts and /sys'),
    'cli/nbd/attach/own_unit.c': (['access', 'fopen', 'open', 'write', 'close'], 'control groups'),
    'cli/nbd/attach/stand_in.c': (['socketpair', 'send', 'recv', 'close'], 'the socket pair of two processes'),
    'cli/nbd/attach/reexec.c': (['readlink', 'open', 'read', 'close'], '/proc/self'),
    'cli/admin/keyboard.c': (['read'], 'keys from the terminal'),
    'cli/s3/import/export.c': (['stat', 'realpath'], 'whether an export is a directory, and its name'),
    'cli/cert.c': (['fopen', 'symlink'], 'security.toml, and the link to the certificate of this machine'),
    'conf/config.c': (['access'], 'whether a folder has the very name that was given, and has been used'),
    'cli/daemon/daemon.c': (['read', 'fopen', 'unlink', 'close'], 'signalfd, pid file, CPU summary'),
    'gateway/s3/data/master_keys.c': (['stat'], 'the mode of the key file of SSE-S3'),
    'net/sys/stream.c': (['open', 'read', 'write', 'close'], "a command's pipes, and the user's files"),
    'net/sys/text_file.c': (['open', 'fstat', 'close', 'mmap', 'munmap'], "the user's text files, and memory without a file"),
    'conf/key_file.c': (FILE_CALLS, 'the key file, whose mode and owner matter'),
    'gateway/fs/fuse/kernel.c': (['statx', 'fopen', 'open', 'openat', 'write', 'writev', 'mmap', 'close'],
                                 'the mount point, /proc, /sys, the FUSE device, and memory without a file'),
    'gateway/fs/fuse/callers.c': (['fopen', 'readlink', 'opendir', 'readdir', 'openat', 'statx', 'close'], '/proc'),
    'gateway/fs/fuse/moves.c': (['statx', 'close'], 'a directory of its own mount'),
    'gateway/fs/fuse/shrinks.c': (['statx', 'close'], 'a file of its own mount'),
    'gateway/fs/fuse/fuse_server.c': (['pread', 'close'], "a file in memory, for libfuse's messages"),
    'cli/mount/mount_point.c': (['statx', 'open', 'flock', 'close'], 'the mount point'),
    'cli/mount/mount_socket.c': (['socket', 'bind', 'listen', 'connect', 'getsockopt', 'send', 'recv', 'fopen', 'close'],
                              'the Unix socket of `dfs umount`, and /proc'),
    'cli/mount/mount_control.c': (['accept4', 'close'], 'the Unix socket of `dfs umount`'),
    'cli/mount/mount_wait.c': (['open', 'fsync', 'read', 'write', 'close'], 'the root of a mount, and the pipe from a child'),
    'cli/mount/export_guard.c': (['open', 'fopen', 'stat', 'fstat', 'flock', 'glob', 'mkdir', 'pwrite', 'unlink', 'close'],
                              "the NFS server's state in /proc, and markers in /run"),
    'gateway/fs/fuse/negotiation.c': (['pread', 'write', 'close'], "the FUSE device, and a file in memory for libfuse's response"),
    'cli/fs/fs_get.c': (['open', 'ftruncate', 'stat', 'lstat', 'mkdir', 'close'], "the destination of the user's copy"),
    'cli/fs/snapshot_copy.c': (['openat', 'read', 'write', 'ftruncate', 'fchmod', 'fsync', 'fstatat', 'linkat', 'mkdirat', 'renameat',
                                'unlinkat', 'close'], "the user's copy of a file or a tree"),
    'cli/fs/user_access.c': (['open', 'close'], 'a directory of a mount'),
    'cli/fs/fs_keys.c': (['stat'], 'whether the key file to renew exists'),
    'cli/mount/mount_process.c': (['open', 'read', 'write', 'close'], 'signalfd, /dev/null, and the pipe to the parent'),
    'cli/dfs.c': (['open'], '/dev/null in place of standard files that are closed'),
    'conf/find_masters.c': (['access'], 'whether dfs.ini may be read'),
    'conf/option.c': (['access'], 'whether a word that looks like an option names a file'),
    'conf/seaweedfs_options.c': (['access'], 'whether WEED_OPTIONS names a file'),
    'conf/environment.c': (['access'], 'whether DFS_OPTIONS names a file'),
    'conf/ini.c': (['access', 'stat'], 'dfs.ini and -options files'),
    'cli/config_check.c': (['stat'], 'whether the folders are there'),
    'cli/daemon/probe.c': (['socket', 'setsockopt', 'connect', 'send', 'recv', 'close', 'unlink'], 'the Unix socket of `dfs probe`'),
    'cli/daemon/reload_socket.c': (['accept4', 'getsockopt', 'connect', 'send', 'recv', 'close'], 'the Unix socket of `dfs config check`'),
    'cli/machine/key_socket.c': (['accept4', 'getsockopt', 'connect', 'send', 'recv', 'close', 'realpath'],
                                 'the Unix socket that tells the path of dfs.key'),
    'master/machines/dfs_key.c': (['fchmod'], 'the group that may read dfs.key'),
    'cli/setup/service.c': (['chmod', 'fchmod', 'realpath', 'statx'], 'the modes of dfs.ini and of new directories, and where those lie'),
    'cli/daemon/notify.c': (['socket', 'setsockopt', 'sendto'], 'datagrams to systemd'),
    'conf/security/security_files.c': (['access', 'stat'], 'the modes of files with keys'),
    'conf/settings_file.c': (['access', 'lstat', 'stat'], 'security.toml and master.toml'),
    'bench/*': (FILE_CALLS, 'files that the benchmark reads, writes and lists'),
    'cli/csi/*': (FILE_CALLS, 'mount points, the state of mounts, fsGroup, control groups, and the socket'),
    'cli/files/*': (FILE_CALLS, 'files that are uploaded and downloaded'),
}

# Text that only makes sense on the machine or in the hour it was written.
LEFTOVERS = [
    (re.compile(r'(?<![\w.])/(?:home|root|Users|work|mnt/data)/\w'), 'a path of somebody\'s machine'),
    (re.compile(r'\b(?:TODO|FIXME|XXX|HACK)\b'), 'an open end: fix it, or file it'),
    (re.compile(r'\b(?:FIELD|FIELD-MORE|DROPIN|GRPC|IO|RAFT|ROWS)\.md\b'), 'a document that is not in the tree'),
    (re.compile(r'\b(?:CLUSTER|COPIES|DEPLOY|HEALTH|OPERATING|S3|SEAWEEDFS|SECURITY|UNDO)\.md\b'), 'a page that has moved to docs/'),
]
TEMP_PATH = re.compile(r'(?<![\w.])/tmp/')


class Tree:
    """The files under check, read once."""

    def __init__(self, build):
        self.build = build
        self.text = {}
        self.items = {}
        for pattern in [m + depth for m in MODULES for depth in ('/*.[ch]', '/*/*.[ch]', '/*/*/*.[ch]')] + \
                ['tests/*/*.[ch]', 'tests/unit/*/*.[ch]']:
            for path in sorted(glob.glob(os.path.join(ROOT, pattern))):
                rel = os.path.relpath(path, ROOT)
                with open(path, encoding='utf-8', errors='replace') as f:
                    self.text[rel] = f.read()

    def c_files(self, *folders, suffix='.[ch]'):
        end = ('.c', '.h') if suffix == '.[ch]' else suffix
        return [p for p in self.text if p.endswith(end) and (not folders or p.split('/')[0] in folders)]

    def items_of(self, path):
        if path not in self.items:
            self.items[path] = csource.items(self.text[path])
        return self.items[path]

    def dfs(self):
        return os.path.join(ROOT, self.build, 'dfs')


@functools.cache
def includes(text):
    """(line, '<' or '"', name, whether it depends on an #if) of each; the guard of a header is no condition."""
    out, depth = [], 0
    for i, line in enumerate(csource.strip(text, strings=False).split('\n'), 1):
        m = '#' in line and re.match(r'\s*#\s*(if|endif|include)\w*\s*(?:([<"])([^">]+)[">])?', line)
        if m and m.group(3) and m.group(1) == 'include':
            out.append((i, m.group(2), m.group(3), depth > 0))
        elif m and m.group(1) == 'if':
            depth += re.match(r'\s*#\s*ifndef DFS_\w+_H$', line) is None
        elif m and m.group(1) == 'endif':
            depth -= 1
    return out


def door_of(path):
    return next((calls for pattern, (calls, _) in DOORS.items() if fnmatch.fnmatchcase(path, pattern)), [])


# ---- the checks ----

def may_include_folder(folder, name):
    """Whether a file of `folder` may include that header, as far as the two are of one module."""
    there = os.path.dirname(name)
    return folder == there or folder.split('/')[0] != there.split('/')[0] or bool({there, name} & DIRECTORY_MAY_INCLUDE[folder])


def check_include_direction(t):
    """cli > conf > master, volume, bench, gateway > net > needle; from the root; own header first, system's, then ours in order"""
    for path in t.c_files():
        folder = path.split('/')[0]
        if folder != 'tests' and os.path.dirname(path) not in DIRECTORY_MAY_INCLUDE:
            yield f'{os.path.dirname(path)}: a new folder: say in DIRECTORY_MAY_INCLUDE of tests/lint/lint.py what it may include'
            continue
        own = {path[:-2] + '.h', path[:-2] + '_internal.h'} & set(t.text) if path.endswith('.c') else set()
        incs = includes(t.text[path])
        if folder != 'tests' and own and (not incs or incs[0][2] not in own):
            yield f'{path}: includes something before its own header'
        project, after = [], None
        for i, (line, mark, name, conditional) in enumerate(incs):
            top = name.split('/')[0]
            if mark == '<':
                if top in MODULES or name in t.text:
                    yield f'{path}:{line}: <{name}> is a header of ours'
                if folder == 'needle' and name not in NEEDLE_HEADERS:
                    yield f'{path}:{line}: needle includes <{name}>'
                if after and folder != 'tests' and not conditional:
                    yield f'{path}:{line}: <{name}> after "{after}"'
                continue
            if folder == 'tests':
                continue
            if '/' not in name or name != os.path.normpath(name) or top not in MODULES:
                yield f'{path}:{line}: "{name}" is not written from the root'
            elif top not in MAY_INCLUDE[folder] or not may_include_folder(os.path.dirname(path), name):
                yield f'{path}:{line}: {os.path.dirname(path)} includes "{name}"'
            # the first one may be the header that this file implements a part of
            if i > 0 and not conditional:
                after = name
                project.append(name)
        if project != sorted(project):
            yield f'{path}: includes of ours are not in alphabetical order'


def check_headers_alone(t):
    """every header compiles alone, with gcc and clang; with DEVELOPER=1, warnings are errors"""
    cflags = subprocess.run(['pkg-config', '--cflags', 'libnghttp2', 'libprotobuf-c', 'jansson', 'zlib', 'libsodium'],
                            capture_output=True, text=True, check=False).stdout.split()
    warn = re.search(r'^WARN := (.*?[^\\])$', open(os.path.join(ROOT, 'Makefile'), encoding='utf-8').read(), re.M | re.S)
    warn = warn.group(1).replace('\\\n', ' ').split()
    strictness = ['-Werror'] if os.environ.get('DEVELOPER') else []
    compilers = [c for c in ('gcc', 'clang-22') if shutil.which(c)]
    # What a file of the program begins with, both compilers have seen alone when they built that file.
    first_lines = (csource.strip(t.text[p], strings=False).lstrip().split('\n', 1)[0] for p in t.c_files(*MODULES, suffix='.c'))
    seen = {m.group(1) for line in first_lines if (m := re.match(r'#include "(.+)"', line))}
    headers = [p for p in t.c_files(suffix='.h') if not p.startswith('tests/unit/') and p not in seen]

    def compile_one(job):
        compiler, header = job
        argv = [compiler, '-std=gnu23', '-D_GNU_SOURCE', '-I.', '-I' + os.path.join(t.build, 'gen'), '-I' + os.path.dirname(header),
                *warn, *strictness, *cflags, '-fsyntax-only', '-x', 'c', '-']
        p = subprocess.run(argv, cwd=ROOT, input=f'#include "{header}"\n', capture_output=True, text=True, check=False)
        first = p.stderr.strip().splitlines()
        return None if p.returncode == 0 else f'{header} ({compiler}): {next((x for x in first if "error" in x), first[:1])}'
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for bad in pool.map(compile_one, [(c, h) for c in compilers for h in headers]):
            if bad is not None:
                yield bad
    if compilers != ['gcc', 'clang-22']:
        yield f'only {compilers} to compile with'


def check_seams(t):
    """files, sockets, time and randomness have one door each"""
    for path in t.c_files(*MODULES):
        for names, what in SEAMS:
            for line, name in csource.calls(t.text[path], names):
                if not any(re.fullmatch(a, name) for a in door_of(path)):
                    yield f'{path}:{line}: {name}(): {what} outside its door'


def check_seams_in_objects(t):
    """the same in what the compiler made of it, where no macro or pointer hides a call"""
    _, used = symbols(t)
    for names, what in SEAMS:
        pattern = re.compile('|'.join(names))
        for path in used:
            for name in filter(pattern.fullmatch, used[path]):
                if not any(re.fullmatch(a, name) for a in door_of(path)):
                    yield f'{path}: {name}: {what} outside its door'
    if not used:
        yield f'no objects below {t.build}'


def check_wording(t):
    """no message is searched for a literal phrase; net/wire_phrases.h has those that the protocol needs"""
    search = re.compile(r'\b(?:strstr|strcasestr|memmem)\([^,;]*(?:error|message|reason|trouble|why)[^,;]*,(?:[^,;()]*,)?\s*"')
    for path in t.c_files(*MODULES):
        for m in search.finditer(csource.strip(t.text[path], strings=False)):
            yield f'{path}:{t.text[path].count(chr(10), 0, m.start()) + 1}: decide from a status or a field, not from the wording'


def check_test_hooks(t):
    """the release obeys only RELEASE_TEST_VARIABLES, and has no switch for a deliberate bug"""
    for path in t.c_files(*MODULES):
        code = csource.strip(t.text[path], strings=False)
        for name in set(re.findall(r'(?<!INJECTED_SETTING\()"(DFS_TEST_\w+)"', code)) - RELEASE_TEST_VARIABLES:
            yield f'{path}: read {name} with INJECTED_SETTING()'
    defined, used = symbols(t)
    for name, (kind, path) in defined.items():
        if kind != 'T' and name.endswith('_for_tests'):
            yield f'{path}: replace {name} by INJECTED()'
    yield from (f'{path}: the release has its deliberate bugs' for path in used if 'bug_is_injected' in used[path])


def check_banned_calls(t):
    """calls that cannot be used right, and parts of libevent that the data path must not touch"""
    for path in t.c_files(*MODULES):
        for line, name in csource.calls(t.text[path], BANNED_CALLS):
            yield f'{path}:{line}: {name}()'
    for path in t.c_files():
        for m in BANNED_EVENT.finditer(csource.strip(t.text[path], strings=False)):
            yield f'{path}:{t.text[path].count(chr(10), 0, m.start()) + 1}: {m.group(1)}'


def check_initializers(t):
    """an initializer in a .c file that names one field names them all, so that a new field cannot shift its values"""
    for path in set(t.c_files(*MODULES, suffix='.c')) - MAY_MIX_INITIALIZERS:
        for line in csource.mixed_initializers(t.text[path]):
            yield f'{path}:{line}: an initializer mixes positions and names'


def check_options(t):
    """option table = man pages = dfs.ini = -h"""
    if not os.path.exists(t.dfs()):
        yield f'no program at {t.build}/dfs'
        return
    listed = set()
    for path in [*options.pages(), options.INI]:
        want, commands = options.renewed(t.dfs(), path)
        listed.update(commands)
        if not os.path.exists(os.path.join(ROOT, path)):
            yield f'{path} is missing'
        elif options.read(path) != want:
            yield f'{path} is not what `dfs help` prints: run `make man`'
    for command in options.commands(t.dfs()):
        if {'upload': 'put', 'download': 'get', 'delete': 'rm'}.get(command, command) not in listed:
            yield f'no man page lists the options of `dfs {command}`'
        p = subprocess.run([t.dfs(), *command.split(), '-h'], capture_output=True, text=True, check=False)
        if p.returncode != 0 or not p.stdout.startswith(f'usage: dfs {command}'):
            yield f'`dfs {command} -h` exits {p.returncode}'


def check_man_pages(t):
    """mandoc finds nothing wrong with the man pages, and no example is broken in two, which a shell would take for two commands"""
    if shutil.which('mandoc') is None:
        yield 'no mandoc'
        return
    for path in options.pages():
        p = subprocess.run(['mandoc', '-Tlint', '-W', 'warning', path], cwd=ROOT, capture_output=True, text=True, check=False)
        for line in (p.stdout + p.stderr).splitlines():
            if 'referenced manual not found' not in line:
                yield line.replace('mandoc: ', '')
        for i, line in enumerate(options.read(path).split('\n'), 1):
            if line.startswith('.Dl ') and len(line) > len('.Dl ') + MAN_EXAMPLE_MAX:
                yield f'{path}:{i}: an example of {len(line) - len(".Dl ")} columns: write it as .Bd -literal, with \\e at the break'


def has_comment(lines, item):
    """A comment directly above, or above the group (lines without a blank one between) it stands in, or beside it."""
    if any('/*' in x for x in lines[item.line - 1:item.end_line]):
        return True
    for i in range(item.line - 2, -1, -1):
        if not lines[i].strip():
            return False
        if '*/' in lines[i]:
            return True
    return False


def check_headers_speak(t):
    """headers open with a paragraph, and say of each function what it does"""
    for path in t.c_files(*MODULES, suffix='.h'):
        text = t.text[path]
        lines = text.split('\n')
        if not text.startswith('/* ') or len(text[:text.find('*/')]) < 40:
            yield f'{path}: does not open with what it is'
        for item in t.items_of(path):
            # x_free() undoes x_new() and says so by its name
            if not item.body and not has_comment(lines, item) and not re.search(r'_(free|release|unref)$', item.name):
                yield f'{path}:{item.line}: {item.name}() has no comment'


def check_sizes(t):
    """no file but a table or a test over FILE_LINES_MAX lines, no function over FUNCTION_LINES_MAX"""
    for path in t.c_files():
        n = t.text[path].count('\n')
        if n > FILE_LINES_MAX and path not in TABLES and not path.startswith('tests/'):
            yield f'{path}: {n} lines'
        for item in t.items_of(path):
            if item.body and item.lines > FUNCTION_LINES_MAX:
                yield f'{path}:{item.line}: {item.name}() has {item.lines} lines'


def check_results(_t):
    """bench/RESULTS.md has at most RESULTS_BYTES_MAX bytes"""
    if (size := os.path.getsize(os.path.join(ROOT, 'bench/RESULTS.md'))) > RESULTS_BYTES_MAX:
        yield f'bench/RESULTS.md: {size} bytes'


def check_hygiene(t):
    """no tabs, no trailing blanks, no long lines; nothing left over from the writing"""
    for path in t.c_files():
        for i, line in enumerate(t.text[path].split('\n'), 1):
            if '\t' in line:
                yield f'{path}:{i}: a tab'
            if line != line.rstrip():
                yield f'{path}:{i}: blanks at the end'
            if len(line) > (LINE_MAX_TESTS if path.startswith('tests/') else LINE_MAX):
                yield f'{path}:{i}: {len(line)} columns'
        if not t.text[path].endswith('\n') or t.text[path].endswith('\n\n'):
            yield f'{path}: does not end with one newline'
    for path in tracked_texts():
        text = options.read(path)
        for pattern, why in LEFTOVERS:
            for m in pattern.finditer(text):
                yield f'{path}:{text.count(chr(10), 0, m.start()) + 1}: {m.group(0)}: {why}'
        if not path.startswith('tests/') and path.split('.')[-1] in ('c', 'h'):
            for m in TEMP_PATH.finditer(csource.strip(text, strings=False)):
                yield f'{path}:{text.count(chr(10), 0, m.start()) + 1}: a fixed path below {m.group(0)}'


def check_links(t):
    """no relative link in a document leads to a missing file or heading, in the tree or after `make install`"""
    yield from links.dead(ROOT, [path for path in tracked_texts() if path.endswith('.md')])
    with tempfile.TemporaryDirectory() as top:
        subprocess.run(['make', '-s', 'install-docs', f'docdir={top}'], cwd=ROOT, env={**os.environ, 'MAKEFLAGS': ''}, check=True)
        yield from (f'installed {line}' for line in links.dead(top, glob.glob('**/*.md', root_dir=top, recursive=True)))
        for path in glob.glob('conf/container/*.yaml', root_dir=ROOT):
            if not os.path.exists(os.path.join(top, path)):
                yield f'{path}: the guides use it, but it is not installed'


def check_manual(t):
    """each code block of the manual is run by the test that it names, or is marked as an example; its dfs commands and options exist"""
    pages = ['README.md', *glob.glob('docs/*.md', root_dir=ROOT)]
    yield from examples.wrong_captions(ROOT, pages)
    yield from examples.unknown_words(ROOT, pages + options.pages(), t.dfs())


def check_guides(t):
    """only the guide on upgrading names releases, and it and dfs(1) name this one"""
    release = re.search(r'define DFS_VERSION "(.*)"', t.text['net/version.h'])[1]
    guides = {path: options.read(path) for path in glob.glob('docs/*.md', root_dir=ROOT)}
    for path, words in ('docs/upgrading.md', f'This is release {release}.'), ('docs/man/dfs.1', f'version {release} '):
        if words not in options.read(path):
            yield f'{path}: does not say "{words}"'
    for path in guides.keys() - {'docs/upgrading.md'}:
        yield from (f'{path}: names the release {name}' for name in re.findall(r'(?<![\d.])0\.\d+\.\d+(?!\.?\d)', guides[path]))


def check_s3_calls(t):
    """the table of calls in docs/s3.md names exactly the operations of the S3 gateway"""
    served = set(re.findall(r'\{"(\w+)", HTTP_', t.text['gateway/s3/api/operations.c']))
    table = pathlib.Path(ROOT, 'docs/s3.md').read_text().partition('## Supported calls\n\n')[2].partition('\n\n')[0]
    listed = set(re.findall(r'`(\w+)`', table))
    yield from (f'docs/s3.md: the table of calls lacks {name}' for name in sorted(served - listed))
    yield from (f'docs/s3.md: the gateway has no operation {name}' for name in sorted(listed - served))


def check_python(t):
    """ruff finds nothing in the tests; tests/ruff.toml has its rules"""
    ruff = ruff_binary()
    p = subprocess.run([ruff, 'check', '--no-cache', '--output-format', 'concise', 'tests'], cwd=ROOT, capture_output=True, text=True,
                       check=False)
    if p.returncode != 0:
        yield from (p.stdout + p.stderr).splitlines()


def check_scripts(t):
    """test scripts wait for a state and not for a log, run every case that they define, and give a reason for each exemption"""
    for path in glob.glob('tests/*/test_*.py', root_dir=ROOT) + glob.glob('tests/kit/*.py', root_dir=ROOT):
        with open(os.path.join(ROOT, path)) as f:
            text = f.read()
        yield from (f'{path}:{line}: waits for a log: wait for a state, then check the message' for line in script_rules.log_waits(text))
        if not path.startswith('tests/kit/'):
            yield from (f'{path}:{f.lineno}: {f.name}() is never run' for f in script_rules.unused_functions(text))
            try:
                exemptions.parse(ast.get_docstring(ast.parse(text), clean=False))
            except ValueError as error:
                yield f'{path}: {error}'


def check_gate(_t):
    """the gate has every step that tests/README.md names as the guard of a promise"""
    table = options.read('tests/README.md').split('\n## What the gate guards\n')[1].split('\n## ')[0]
    in_gate = {step.name for step in steps.default_steps(ROOT) if step.tier in steps.GATE_TIERS}
    yield from (f'tests/README.md: the gate has no step {name}' for name in re.findall(r'`(.*?)`', table) if name not in in_gate)


def check_budgets(_t):
    """each step that a release needs has a recorded duration within its limit, and each tier keeps its budget"""
    yield from (f'tests/durations.txt: {fault}' for fault in durations.budget_faults(durations.read(), steps.default_steps(ROOT)))


def check_shell(t):
    """shellcheck finds nothing in the scripts"""
    scripts = [path for top in ('tests', 'conf') for path in glob.glob(os.path.join(ROOT, top, '**/*.sh'), recursive=True)]
    p = subprocess.run(['shellcheck', '-f', 'gcc', *scripts], cwd=ROOT, capture_output=True, text=True, check=False)
    if p.returncode != 0:
        yield from (p.stdout + p.stderr).splitlines()


def tracked_texts():
    """Every file of the tree that people read, but this one (which has to name what it looks for)."""
    p = subprocess.run(['git', 'ls-files', '-z'], cwd=ROOT, capture_output=True, check=False)
    names = p.stdout.decode().split('\0') if p.returncode == 0 else []
    ends = ('.c', '.h', '.md', '.py', '.sh', '.1', '.5', '.8', '.proto', '.ini', '.service', '.txt', 'Makefile', '.mk', '.yml')
    return [n for n in names if n.endswith(ends) and os.path.exists(os.path.join(ROOT, n)) and n != 'tests/lint/lint.py' and
            not n.startswith('tests/fuzz/corpus/')]


# ---- what is only told ----

def told_sizes(t):
    for what, paths in (('program', t.c_files(*MODULES)), ('tests', t.c_files('tests'))):
        sizes = sorted((t.text[p].count('\n'), p) for p in paths)
        functions = sorted((i.lines, f'{p}:{i.line} {i.name}') for p in paths for i in t.items_of(p) if i.body)
        if not sizes or not functions:
            continue
        n, f = [s for s, _ in sizes], [s for s, _ in functions]
        print(f'  {what}: {sum(n)} lines in {len(n)} files, median {statistics.median(n):.0f}, p90 {n[len(n) * 9 // 10]}, '
              f'largest {sizes[-1][0]} ({sizes[-1][1]})')
        print(f'  {what}: {len(f)} functions, median {statistics.median(f):.0f}, p90 {f[len(f) * 9 // 10]}, '
              f'longest {functions[-1][0]} ({functions[-1][1]})')
        for size, name in functions:
            if size > FUNCTION_LINES_TOLD:
                print(f'    {size} lines: {name}')


@functools.cache
def symbols(t):
    """({name: (kind as nm has it, file that defines it)}, {file: names that it uses}) of the program."""
    objects = {os.path.join(ROOT, t.build, path[:-2] + '.o'): path for path in t.c_files(*MODULES, suffix='.c')}
    objects = {obj: path for obj, path in objects.items() if os.path.exists(obj)}
    defined, used = {}, {path: set() for path in objects.values()}
    for line in subprocess.run(['nm', '-A', '-P', '-g', *objects], capture_output=True, text=True, check=False).stdout.splitlines():
        obj, symbol = line.rsplit(': ', 1)
        name, kind = symbol.split()[:2]
        if kind in 'Uvw':
            used[objects[obj]].add(re.sub(r'^__(\w+?)(?:_chk|_2)$', r'\1', name.split('@')[0]))
        else:
            defined[name] = (kind, objects[obj])
    return defined, used


def called_from_nowhere_else(t):
    """(file, function) that other files of the program could call, and none does."""
    defined, used = symbols(t)
    anywhere = set().union(*used.values())
    return [(path, name) for name, (kind, path) in sorted(defined.items())
            if kind == 'T' and name != 'main' and name not in anywhere]


def reachable(uses, path):
    seen, todo = set(), [path]
    while todo:
        for other in uses[todo.pop()] - seen:
            seen.add(other)
            todo.append(other)
    return seen


def in_engine(path):
    """Backup and the tools work on the files of volumes without a server, so they are behind the same wall."""
    return path.startswith(('volume/engine/', 'volume/backup/', 'volume/tools/'))


def check_walls(t):
    """of the engine, others see the headers of ENGINE_FACE and their plain values, whatever includes what"""
    shown = ENGINE_FACE | ENGINE_VALUES
    for path in t.c_files(*MODULES):
        if in_engine(path) and path not in shown:
            if os.path.dirname(path) == 'volume/engine':
                yield f'{path}: the root of the engine is for public headers'
            continue
        for line, _, name, _ in includes(t.text[path]):
            if in_engine(name) and name not in (shown if in_engine(path) else ENGINE_FACE):
                yield f'{path}:{line}: "{name}" is inside the engine'


def check_walls_of_server(t):
    """each part of the volume server and of the master takes what it needs, not the whole server"""
    for module, owners in ('volume', SERVER_OWNERS), ('master', MASTER_OWNERS):
        for path in sorted(set(t.c_files(module)) - owners):
            if re.search(rf'\bstruct\s+{module}_server\b', csource.strip(t.text[path])):
                yield f'{path}: only the files that connect the parts may see struct {module}_server'


def points_up(path, home):
    """Whether `home` is in a higher directory of the same server, or of the engine, than `path`."""
    here, there = os.path.dirname(path), os.path.dirname(home)
    return any(here in order and there in order[order.index(here) + 1:] for order in (SERVER_ORDER, ENGINE_ORDER, MASTER_ORDER))


def check_walls_in_objects(t):
    """calls go the way that includes do, also where a file declares the function itself"""
    defined, used = symbols(t)
    shown = {item.name for path in ENGINE_FACE | ENGINE_VALUES for item in t.items_of(path)}
    shown |= {name for path in ENGINE_FACE for name in re.findall(r'^extern [^(;]* (\w+);', t.text[path], re.M)}
    for path, names in used.items():
        for name in names & defined.keys():
            home = defined[name][1]
            if home.split('/')[0] not in MAY_INCLUDE[path.split('/')[0]] or (in_engine(path) and os.path.dirname(home) in SERVER):
                yield f'{path}: uses {name} of {home}'
            elif points_up(path, home):
                yield f'{path}: uses {name} of {home}, which is above it'
            elif in_engine(home) and not in_engine(path) and name not in shown:
                yield f'{path}: {name} is inside the engine'


@functools.cache
def knots(t):
    """[(the folder that holds them all, files of which each uses all the others, directly or not)], the largest first.  Calls are
    followed through the whole program, so that folders hide nothing."""
    defined, used = symbols(t)
    uses = {path: {defined[name][1] for name in names if name in defined} for path, names in used.items()}
    reach = {path: reachable(uses, path) for path in uses}
    found = {tuple(sorted(other for other in reach[path] if path in reach[other])) for path in uses} - {()}
    return [(os.path.commonpath(knot), knot) for knot in sorted(found, key=lambda k: (-len(k), k))]


def check_knots(t):
    """no more than KNOT_FILES_MAX files call one another in a ring"""
    for folder, knot in knots(t):
        if len(knot) > KNOT_FILES_MORE.get(folder, KNOT_FILES_MAX):
            yield f'{folder}: {len(knot)} files in a ring: ' + ' '.join(map(os.path.basename, knot))


def told_knots(t):
    for folder, knot in knots(t):
        print(f'  {folder}: ' + ' '.join(map(os.path.basename, knot)))


@functools.cache
def names_in_tests(t):
    return {name for path in t.c_files('tests') for name in csource.IDENT.findall(csource.strip(t.text[path]))}


def check_unused(t):
    """what is public is called from another file, be it a test or a deliberate bug"""
    bugs = ' '.join(bug for p in t.c_files(*MODULES, suffix='.c') for bug in re.findall(r'\bINJECTED\([^;]*;', t.text[p]))
    named = names_in_tests(t).union(csource.IDENT.findall(bugs))
    for path, name in called_from_nowhere_else(t):
        if name not in named:
            yield f'{path}: {name}() is called from other files by nobody'


def told_for_tests(t):
    """Not wrong, but each should have a reason."""
    for path, name in called_from_nowhere_else(t):
        if name in names_in_tests(t):
            print(f'    {path}: {name}()')


def main():
    a = argparse.ArgumentParser()
    a.add_argument('--build', default='build/release')
    a.add_argument('--only', default='')
    o = a.parse_args()
    t = Tree(o.build)
    words = [w for w in o.only.split(',') if w]
    checks = [(name, fn) for name, fn in globals().items() if name.startswith('check_')]
    passed = failed = 0
    for name, fn in checks:
        if words and not any(w in name for w in words):
            continue
        bad = sorted(set(fn(t)))
        print(f"{'FAIL' if bad else 'ok  '} {name[6:]}: {fn.__doc__}")
        for line in bad:
            print('    ' + line)
        passed, failed = (passed, failed + 1) if bad else (passed + 1, failed)
    if not words:
        print('sizes:')
        told_sizes(t)
        print('files that call one another:')
        told_knots(t)
        print('called from other files by tests alone:')
        told_for_tests(t)
    print(f'{passed} passed, {failed} failed')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
