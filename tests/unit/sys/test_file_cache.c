/* Handles behave like descriptors, although their files are closed between the calls. */
#include "net/sys/file_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "tests/support/fault.h"
#include "tests/support/tmpdir.h"

enum { FILES = 8, CAPACITY = 2, THREADS = 4, ROUNDS = 100 };

static char *dir, *paths[FILES];
static int fds[FILES];

/* Each file has its index as its first byte.  Only the last two are open. */
static int setup(void **)
{
    dir = tmpdir_new("file_cache");
    fault_install(NULL);
    file_cache_set_capacity(CAPACITY);
    for (int i = 0; i < FILES; i++) {
        paths[i] = tmpdir_path(dir, (char[]){(char)('a' + i), '\0'});
        assert_int_equal(disk_open(paths[i], O_RDWR | O_CREAT | O_EXCL, &fds[i]), 0);
        assert_int_equal(disk_write(fds[i], &(uint8_t){(uint8_t)i}, 1, 0), 0);
        assert_int_equal(file_cache_add(paths[i], &fds[i]), 0);
    }
    return 0;
}

static int teardown(void **)
{
    for (int i = 0; i < FILES; i++) {
        disk_close(&fds[i]);
        free(paths[i]);
    }
    fault_remove();
    tmpdir_free(dir);
    return 0;
}

/* Or an error. */
static int first_byte(int index)
{
    uint8_t byte;
    int rc = disk_read(fds[index], &byte, 1, 0, NULL);

    return rc != 0 ? rc : byte;
}

static void read_all(void)
{
    for (int i = 0; i < FILES; i++)
        assert_int_equal(first_byte(i), i);
}

static void only_calls_that_need_the_file_open_it(void **)
{
    uint64_t bytes = 0;

    assert_int_equal(disk_read_cached(fds[0], &bytes, 1, 0), DFS_EAGAIN);
    assert_int_equal(disk_size(fds[0], &bytes), 0);
    assert_int_equal(bytes, 1);
    assert_int_equal(disk_writeback_wait(fds[0], 0, 1), 0);
    assert_int_equal(disk_datasync(fds[0]), 0);
    disk_disable_read_ahead(fds[0]);
    assert_int_equal(fault_count(FAULT_OPEN), FILES);
    read_all();
    read_all();
    assert_int_equal(fault_count(FAULT_OPEN), 3 * FILES);
    assert_int_equal(fault_count(FAULT_FDATASYNC), FILES);
}

static void the_owner_learns_of_a_failed_flush(void **)
{
    read_all();
    assert_int_equal(disk_write(fds[0], "x", 1, 1), 0);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .err = EIO});
    read_all();
    read_all();
    assert_int_equal(disk_datasync(fds[1]), 0);
    assert_int_equal(disk_datasync(fds[0]), DFS_EIO);
}

static void files_outlive_the_names_that_this_process_changes(void **)
{
    assert_int_equal(disk_rename(paths[0], paths[1]), 0);
    assert_int_equal(disk_unlink(paths[2]), 0);
    read_all();
    read_all();
    assert_true(file_cache_keeps_too_many());
    disk_close(&fds[0]);
    disk_close(&fds[1]);
    assert_false(file_cache_keeps_too_many());
}

static void another_file_of_the_same_name_is_not_used(void **)
{
    assert_int_equal(rename(paths[0], paths[1]), 0);
    assert_int_equal(first_byte(0), DFS_EBUSY);
    assert_int_equal(disk_write(fds[1], "x", 1, 0), DFS_EBUSY);
    assert_int_equal(disk_size(fds[1], &(uint64_t){0}), DFS_EBUSY);
    assert_int_equal(rename(paths[1], paths[0]), 0);
    assert_int_equal(first_byte(0), 0);
}

/* ext4 and XFS usually give the new file the inode number of the old one. */
static void a_file_that_was_created_again_is_not_used(void **)
{
    int fd = -1;

    assert_int_equal(remove(paths[0]), 0);
    assert_int_equal(disk_open(paths[0], O_RDWR | O_CREAT | O_EXCL, &fd), 0);
    bool has_generations = ioctl(fd, FS_IOC_GETVERSION, &(long){0}) == 0;

    disk_close(&fd);
    if (!has_generations)
        return;
    assert_int_equal(disk_write(fds[0], "x", 1, 0), DFS_EBUSY);
    assert_int_equal(disk_size(fds[0], &(uint64_t){0}), DFS_EBUSY);
}

static void a_file_that_became_read_only_is_read(void **)
{
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .every = 2, .err = EROFS});
    assert_int_equal(first_byte(0), 0);
    assert_int_equal(disk_write(fds[0], "x", 1, 1), DFS_EREADONLY);
    fault_clear();
    assert_int_equal(disk_write(fds[0], "x", 1, 1), 0);
}

static void a_lack_of_descriptors_closes_more_files(void **)
{
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .err = EMFILE});
    assert_int_equal(first_byte(0), 0);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .every = 1, .err = EMFILE});
    assert_int_equal(first_byte(1), DFS_ENOFILES);
    assert_int_equal(disk_unlink(paths[1]), DFS_ENOFILES);
    fault_clear();
    read_all();
}

static void *use_files(void *arg)
{
    int stride = 2 * *(int *)arg + 1;

    for (int round = 0; round < ROUNDS; round++) {
        int i = round * stride % FILES;

        CHECK(first_byte(i) == i);
        CHECK(disk_write(fds[i], &(uint8_t){(uint8_t)i}, 1, 0) == 0);
    }
    return NULL;
}

static void threads_share_fewer_descriptors_than_they_are(void **)
{
    pthread_t threads[THREADS];
    int numbers[THREADS];

    for (int i = 0; i < THREADS; i++) {
        numbers[i] = i;
        assert_int_equal(pthread_create(&threads[i], NULL, use_files, &numbers[i]), 0);
    }
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    read_all();
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_calls_that_need_the_file_open_it),
        TEST(the_owner_learns_of_a_failed_flush),
        TEST(files_outlive_the_names_that_this_process_changes),
        TEST(another_file_of_the_same_name_is_not_used),
        TEST(a_file_that_was_created_again_is_not_used),
        TEST(a_file_that_became_read_only_is_read),
        TEST(a_lack_of_descriptors_closes_more_files),
        TEST(threads_share_fewer_descriptors_than_they_are),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
