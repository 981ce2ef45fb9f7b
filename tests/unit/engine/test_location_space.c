/* Which directories share their free space, and their capacity.  The answers of quotas and of ZFS are modeled. */
#include <linux/fs.h>
#include <stdarg.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "needle/check.h"
#include "net/cluster/master_reserve.h"
#include "net/sys/mounts.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_space.h"
#include "volume/heartbeat/heartbeat_capacity.h"

#define MIB       ((uint64_t)1 << 20)
#define DIRS      2u
#define ZFS_MAGIC 0x2fc12fc1

struct figures {
    uint64_t total_mib, free_mib;
    uint32_t project;
};

static char *dirs[DIRS];
static struct figures whole, quotas[DIRS]; /* a quota of 0 is none */
static bool is_zfs;
static struct disk_ops ops;
static struct engine engine;

static int model_statvfs(const char *path, struct statvfs *out)
{
    struct figures f = whole;

    for (uint32_t i = 0; i < DIRS; i++)
        if (strcmp(path, dirs[i]) == 0 && quotas[i].total_mib != 0)
            f = quotas[i];
    *out = (struct statvfs){.f_frsize = MIB, .f_blocks = f.total_mib, .f_bavail = f.free_mib};
    return 0;
}

static int model_fallocate(int fd, int mode, off_t pos, off_t bytes)
{
    return is_zfs ? 0 : disk_system_ops()->fallocate(fd, mode, pos, bytes);
}

static uint32_t project_of(int fd)
{
    struct stat own, dir;

    for (uint32_t i = 0; i < DIRS; i++)
        if (fstat(fd, &own) == 0 && stat(dirs[i], &dir) == 0 && own.st_ino == dir.st_ino)
            return quotas[i].project;
    return 0;
}

int ioctl(int fd, unsigned long request, ...)
{
    va_list ap;

    va_start(ap, request);
    void *arg = va_arg(ap, void *);
    va_end(ap);
    if (request != FS_IOC_FSGETXATTR)
        return (int)syscall(SYS_ioctl, fd, request, arg);
    *(struct fsxattr *)arg = (struct fsxattr){.fsx_projid = project_of(fd)};
    return 0;
}

int fstatfs(int fd, struct statfs *out)
{
    int rc = (int)syscall(SYS_fstatfs, fd, out);

    if (is_zfs)
        out->f_type = ZFS_MAGIC;
    return rc;
}

static int set_up(void **)
{
    for (uint32_t i = 0; i < DIRS; i++) {
        char *made = tmpdir_new("space");

        dirs[i] = realpath(made, NULL);
        free(made);
        quotas[i] = (struct figures){0};
    }
    whole = (struct figures){.total_mib = 10000, .free_mib = 1000};
    is_zfs = false;
    ops = *disk_system_ops();
    ops.statvfs = model_statvfs;
    ops.fallocate = model_fallocate;
    disk_set_ops(&ops);
    return 0;
}

static int tear_down(void **)
{
    engine_close(&engine);
    disk_set_ops(NULL);
    for (uint32_t i = 0; i < DIRS; i++)
        tmpdir_free(dirs[i]);
    return 0;
}

static void open_store(void)
{
    struct store_options o;

    engine_options(&o, dirs[0]);
    o.dirs[1] = dirs[1];
    o.dir_count = DIRS;
    engine_open(&engine, &o, 1);
    store_maintain(engine.store);
    store_maintain(engine.store); /* the first directory now knows what the second stores */
}

static uint64_t reported_free_mib(void)
{
    struct heartbeat_disks disks;

    heartbeat_disks(engine.store, &disks);
    return disks.by_type[0].free_bytes / MIB;
}

static void the_capacity_leaves_out_other_programs(void **)
{
    static const char data[MIB];
    const uint64_t empty_bytes = 1000 * MIB + DIRS * (uint64_t)LOCATION_BALLAST_BYTES;

    open_store();
    assert_int_equal(store_capacity_bytes(engine.store, 0), empty_bytes);
    assert_int_equal(engine_allocate(&engine, VOLUME), 0);
    for (uint64_t key = 1; key <= 3; key++)
        assert_int_equal(engine_put(&engine, fid_of(key), data, sizeof data), 0);
    whole.free_mib -= 3;
    store_maintain(engine.store);
    assert_in_range(store_capacity_bytes(engine.store, 1), empty_bytes, empty_bytes + MIB / 8);
    whole.free_mib -= 500;
    store_refresh_space(engine.store, 1);
    assert_int_equal(store_capacity_bytes(engine.store, 1) / MIB, empty_bytes / MIB - 500);
}

static void the_capacity_includes_the_reserve_of_a_master(void **)
{
    static const char reserve[MIB] = {1};
    char path[VOLUME_PATH_MAX];

    open_store();
    uint64_t empty_bytes = store_capacity_bytes(engine.store, 0);

    snprintf(path, sizeof path, "%s/raft", dirs[0]);
    assert_int_equal(disk_mkdir(path), 0);
    snprintf(path, sizeof path, "%s/" MASTER_RESERVE_NAME, dirs[0]);
    assert_int_equal(disk_replace_file(path, reserve, sizeof reserve), 0);
    whole.free_mib -= 1;
    store_maintain(engine.store);
    assert_int_equal(store_capacity_bytes(engine.store, 0), empty_bytes);
}

/* A check of the free space may come early, without the measurement that follows it in the maintenance. */
static void the_capacity_stays_the_same_after_a_check(void **)
{
    static const char data[MIB];

    open_store();
    uint64_t empty_bytes = store_capacity_bytes(engine.store, 0);

    assert_int_equal(engine_allocate(&engine, VOLUME), 0);
    for (uint64_t key = 1; key <= 3; key++)
        assert_int_equal(engine_put(&engine, fid_of(key), data, sizeof data), 0);
    whole.free_mib -= 3;
    for (uint32_t i = 0; i < DIRS; i++)
        disk_location_check(engine.store->locations[i]);
    assert_int_equal(store_capacity_bytes(engine.store, 0), empty_bytes);
}

static void projects_without_quotas_count_once(void **)
{
    quotas[0].project = 1;
    quotas[1].project = 2;
    open_store();
    assert_int_equal(reported_free_mib(), 1000);
}

static void directories_of_one_project_count_once(void **)
{
    quotas[0] = quotas[1] = (struct figures){300, 200, 1};
    open_store();
    assert_int_equal(reported_free_mib(), 200);
}

static void equal_quotas_give_room_each(void **)
{
    quotas[0] = (struct figures){300, 200, 1};
    quotas[1] = (struct figures){300, 200, 2};
    open_store();
    assert_int_equal(reported_free_mib(), 400);
    assert_int_equal(store_space_of(engine.store, 1), 1);
    assert_int_equal(store_disk_of(engine.store, 1), 0);
}

static void a_quota_of_another_kind_shows_in_the_figures(void **)
{
    quotas[1] = (struct figures){300, 200, 0};
    open_store();
    assert_int_equal(store_space_of(engine.store, 1), 1);
}

static void quotas_give_no_more_than_their_disk_has(void **)
{
    quotas[0] = (struct figures){900, 800, 1};
    quotas[1] = (struct figures){900, 800, 2};
    open_store();
    assert_int_equal(reported_free_mib(), 1000);
}

static void the_ballast_takes_blocks_on_zfs(void **)
{
    char path[VOLUME_PATH_MAX];
    struct stat st;

    is_zfs = true;
    open_store();
    snprintf(path, sizeof path, "%s/" LOCATION_BALLAST_NAME, dirs[0]);
    assert_int_equal(stat(path, &st), 0);
    assert_true((uint64_t)st.st_blocks * S_BLKSIZE >= LOCATION_BALLAST_BYTES);
}

static void the_table_of_mounts_names_the_pools(void **)
{
    static const char table[] = "/dev/sda1 / ext4 rw 0 0\n"
                                "/dev/sdb /a btrfs rw 0 0\n"
                                "/dev/sdb /b btrfs rw,subvol=/b 0 0\n"
                                "tank /tank zfs rw 0 0\n"
                                "tank/dfs/one /one zfs rw 0 0\n"
                                "tank/dfs/two /two zfs rw 0 0\n"
                                "/dev/sdc /two xfs rw 0 0\n";
    static const char *const cases[][2] = {{"/data", ""},       {"/a/x", "/dev/sdb"}, {"/b", "/dev/sdb"},
                                           {"/tank/x", "tank"}, {"/one", "tank"},     {"/two", ""}};
    char *dir = tmpdir_new("mounts");
    char path[PATH_MAX], pool[16];

    snprintf(path, sizeof path, "%s/mounts", dir);
    assert_int_equal(disk_replace_file(path, table, sizeof table - 1), 0);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        mount_pool_of(path, cases[i][0], pool, sizeof pool);
        assert_string_equal(pool, cases[i][1]);
    }
    tmpdir_free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_capacity_leaves_out_other_programs, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_capacity_includes_the_reserve_of_a_master, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_capacity_stays_the_same_after_a_check, set_up, tear_down),
        cmocka_unit_test_setup_teardown(projects_without_quotas_count_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(directories_of_one_project_count_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(equal_quotas_give_room_each, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_quota_of_another_kind_shows_in_the_figures, set_up, tear_down),
        cmocka_unit_test_setup_teardown(quotas_give_no_more_than_their_disk_has, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_ballast_takes_blocks_on_zfs, set_up, tear_down),
        cmocka_unit_test(the_table_of_mounts_names_the_pools),
    };

    log_threshold = LOG_ERROR;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
