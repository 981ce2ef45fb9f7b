/* Two holders have the same id only if the first has given up its lock. */
#include "tests/unit/bench/unit.h"

#include "gateway/journal/holder_id.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "tests/support/tmpdir.h"

static void an_id_belongs_to_a_locked_file(void **)
{
    char *dir = tmpdir_new("holder"), *one = tmpdir_path(dir, "one"), *two = tmpdir_path(dir, "two");
    int fd = -1, other_fd = -1;
    uint64_t id, other_id;

    assert_int_equal(rand_init(), 0);
    assert_int_equal(holder_id_lock(one, &fd, &id), 0);
    assert_int_equal(holder_id_lock(one, &other_fd, &other_id), DFS_EBUSY);
    assert_int_equal(holder_id_lock(two, &other_fd, &other_id), 0);
    assert_int_not_equal(id, other_id);
    disk_close(&fd);
    assert_int_equal(holder_id_lock(one, &fd, &other_id), 0);
    assert_int_equal(id, other_id);

    char content[16];
    assert_int_equal(disk_read(fd, content, sizeof content, 0, NULL), 0);
    assert_int_equal(disk_write(other_fd, content, sizeof content, 0), 0);
    disk_close(&other_fd);
    assert_int_equal(holder_id_lock(two, &other_fd, &other_id), 0); /* a copy of the file */
    assert_int_not_equal(id, other_id);
    assert_int_equal(disk_truncate(fd, 0), 0);
    disk_close(&fd);
    assert_int_equal(holder_id_lock(one, &fd, &other_id), 0); /* the same inode and boot id, as in a cloned virtual machine */
    assert_int_not_equal(id, other_id);
    disk_close(&fd);
    disk_close(&other_fd);
    free(one);
    free(two);
    tmpdir_free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_id_belongs_to_a_locked_file)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
