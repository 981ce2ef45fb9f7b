/* The limits of cgroups, on machines that are made of files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "net/sys/cgroup.h"
#include "net/sys/disk.h"
#include "tests/support/tmpdir.h"

static void set_file(const char *root, const char *name, const char *text)
{
    char *path = tmpdir_path(root, name);

    for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        assert_int_equal(disk_mkdir(path), 0);
    }
    assert_int_equal(disk_replace_file(path, text, strlen(text)), 0);
    free(path);
}

static void version_2_takes_the_lowest_limit_of_all_ancestors(void **)
{
    char *root = tmpdir_new("cgroup");

    assert_int_equal(cgroup_cpu_quota(root), UINT32_MAX);
    set_file(root, "proc/self/cgroup", "0::/pod/container\n");
    set_file(root, "sys/fs/cgroup/pod/container/cpu.max", "max 100000\n");
    set_file(root, "sys/fs/cgroup/pod/container/memory.max", "max\n");
    assert_int_equal(cgroup_cpu_quota(root), UINT32_MAX);
    assert_int_equal(cgroup_memory(root).limit_bytes, UINT64_MAX);
    set_file(root, "sys/fs/cgroup/pod/container/cpu.max", "400000 100000\n");
    set_file(root, "sys/fs/cgroup/pod/container/memory.max", "4000\n");
    assert_int_equal(cgroup_cpu_quota(root), 4000);
    assert_int_equal(cgroup_memory(root).limit_bytes, 4000);
    set_file(root, "sys/fs/cgroup/pod/cpu.max", "125000 50000\n");
    set_file(root, "sys/fs/cgroup/pod/memory.high", "3000\n");
    assert_int_equal(cgroup_cpu_quota(root), 2500);
    assert_int_equal(cgroup_memory(root).limit_bytes, 3000);
    set_file(root, "proc/self/cgroup", "0::/\n"); /* in a cgroup namespace */
    set_file(root, "sys/fs/cgroup/cpu.max", "1000 100000\n");
    assert_int_equal(cgroup_cpu_quota(root), 10);
    assert_int_equal(cgroup_usable_millicpus(root), 10);
    tmpdir_free(root);
}

static void version_1_is_found_beside_other_controllers(void **)
{
    char *root = tmpdir_new("cgroup");

    set_file(root, "proc/self/cgroup", "damaged\n5:cpuset:/other\n4:cpuacct,cpu:/docker/a:b\n3:memory:/docker/a:b\n0::/\n");
    set_file(root, "sys/fs/cgroup/cpu/other/cpu.cfs_quota_us", "100000\n");
    set_file(root, "sys/fs/cgroup/cpu/other/cpu.cfs_period_us", "100000\n");
    set_file(root, "sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    set_file(root, "sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    assert_int_equal(cgroup_cpu_quota(root), UINT32_MAX);
    /* Without a cgroup namespace, a container has its own group mounted at the top. */
    set_file(root, "sys/fs/cgroup/cpu/cpu.cfs_quota_us", "200000\n");
    set_file(root, "sys/fs/cgroup/memory/memory.limit_in_bytes", "5000\n");
    assert_int_equal(cgroup_cpu_quota(root), 2000);
    assert_int_equal(cgroup_memory(root).limit_bytes, 5000);
    set_file(root, "sys/fs/cgroup/memory/memory.stat", "cache 7\nhierarchical_memory_limit 2000\nhierarchical_memsw_limit 9\n");
    assert_int_equal(cgroup_memory(root).limit_bytes, 2000);
    set_file(root, "sys/fs/cgroup/cpu/cpu.cfs_period_us", "0\n");
    assert_int_equal(cgroup_cpu_quota(root), UINT32_MAX);
    tmpdir_free(root);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(version_2_takes_the_lowest_limit_of_all_ancestors),
        cmocka_unit_test(version_1_is_found_beside_other_controllers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
