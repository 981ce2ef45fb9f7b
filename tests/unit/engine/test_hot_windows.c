/* When a part of a file is mapped and unmapped, and that no state of the file ends the process. */
#include "tests/unit/net/unit.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "net/sys/disk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/hot_windows.h"
#include "volume/engine/core/volume.h"

#define RANGE_BYTES HOT_RANGE_BYTES_MAX
/* The range begins in the second window, and ends in the third. */
#define POS         (2 * HOT_WINDOW_BYTES - 1001)

static struct volume_gen gen;
static uint64_t limit_bytes;
static char *dir, content[RANGE_BYTES];

static void fill(char byte)
{
    memset(content, byte, sizeof content);
    assert_int_equal(disk_write(gen.fd, content, sizeof content, POS), 0);
}

static int setup(void **)
{
    limit_bytes = UINT64_MAX;
    dir = tmpdir_new("windows");
    char *path = tmpdir_path(dir, "1.dat");

    assert_int_equal(disk_open(path, O_RDWR | O_CREAT, &gen.fd), 0);
    assert_int_equal(disk_residency_new(gen.fd, &gen.residency), 0);
    free(path);
    fill('a');
    return 0;
}

static int teardown(void **)
{
    hot_windows_release(&gen);
    disk_residency_free(gen.residency);
    disk_close(&gen.fd);
    tmpdir_free(dir);
    return 0;
}

static bool is_content(struct bytes mapped, const void *)
{
    return bytes_eq(mapped, bytes_of(content, sizeof content));
}

static bool shows_content(void)
{
    return hot_windows_inspect(&gen, POS, RANGE_BYTES, is_content, NULL);
}

static void copy_window(uint64_t pos, unsigned times)
{
    for (unsigned i = 0; i < times * (HOT_WINDOW_BYTES / RANGE_BYTES); i++)
        hot_windows_count_copy(&gen, pos, RANGE_BYTES, limit_bytes);
}

static void only_what_is_read_again_soon_is_mapped(void **)
{
    copy_window(POS, 1);
    assert_false(shows_content());
    hot_windows_sweep();
    copy_window(POS, 1);
    assert_false(shows_content());
    copy_window(POS, 1);
    assert_true(shows_content());
    fill('b');
    assert_true(shows_content());
}

static void it_is_unmapped_when_idle_or_released(void **)
{
    copy_window(POS, 2);
    for (int i = 0; i < 3; i++) {
        hot_windows_sweep();
        assert_true(shows_content());
    }
    hot_windows_sweep();
    hot_windows_sweep();
    assert_false(shows_content());
    copy_window(POS, 2);
    hot_windows_release(&gen);
    assert_false(shows_content());
}

static void other_hot_windows_do_not_displace_it(void **)
{
    copy_window(POS, 2);
    for (uint64_t i = 2; i < 1000; i++)
        copy_window(i * HOT_WINDOW_BYTES, 2);
    assert_true(shows_content());
}

static void no_window_is_mapped_beyond_the_limit(void **)
{
    limit_bytes = HOT_WINDOW_BYTES;
    copy_window(0, 2);
    copy_window(POS, 2);
    assert_false(shows_content());
    hot_windows_sweep();
    hot_windows_sweep();
    copy_window(POS, 2);
    assert_true(shows_content());
}

static bool is_anything(struct bytes, const void *)
{
    return true;
}

static void absent_pages_are_not_touched(void **)
{
    copy_window(POS, 2);
    assert_int_equal(disk_truncate(gen.fd, POS), 0);
    assert_false(hot_windows_inspect(&gen, POS, RANGE_BYTES, is_anything, NULL));
}

static bool truncate_and_read(struct bytes mapped, const void *arg)
{
    return disk_truncate(gen.fd, 0) != 0 || is_content(mapped, arg);
}

static bool raise_bus_error(struct bytes, const void *)
{
    return raise(SIGBUS) == 0;
}

/* Each inspection is in a new process, because cmocka installs a handler of its own for every test. */
static void inspect_in_child(bus_guard_fn *inspect)
{
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
    (void)signal(SIGBUS, SIG_DFL);
    for (int i = 0; i < 2; i++) {
        copy_window(POS, 2);
        if (hot_windows_inspect(&gen, POS, RANGE_BYTES, inspect, NULL))
            _exit(1);
        fill('c');
        if (!shows_content())
            _exit(2);
    }
    _exit(0);
}

static int status_after(bus_guard_fn *inspect)
{
    pid_t child = fork();
    int status = 0;

    if (child == 0)
        inspect_in_child(inspect);
    assert_int_equal(waitpid(child, &status, 0), child);
    return status;
}

/* This must be the first test, so that its children are the first to install the guard's handler. */
static void only_a_bus_error_in_the_range_is_survived(void **)
{
    assert_int_equal(status_after(truncate_and_read), 0);
    int status = status_after(raise_bus_error);

    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGBUS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_a_bus_error_in_the_range_is_survived, setup, teardown),
        cmocka_unit_test_setup_teardown(only_what_is_read_again_soon_is_mapped, setup, teardown),
        cmocka_unit_test_setup_teardown(it_is_unmapped_when_idle_or_released, setup, teardown),
        cmocka_unit_test_setup_teardown(other_hot_windows_do_not_displace_it, setup, teardown),
        cmocka_unit_test_setup_teardown(no_window_is_mapped_beyond_the_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(absent_pages_are_not_touched, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
