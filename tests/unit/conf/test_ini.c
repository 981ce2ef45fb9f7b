/* dfs.ini: long lines, indentation, and what is refused with its line. */
#include <fcntl.h>
#include <pwd.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "conf/config.h"
#include "conf/ini.h"
#include "conf/option.h"

static struct config config;

static int setup(void **)
{
    return config_init(&config);
}

static int teardown(void **)
{
    config_release(&config);
    return 0;
}

typedef int read_fn(struct config *c, enum command_id cmd, const char *path);

static int read_bytes(read_fn *read_file, const char *text, size_t n)
{
    char path[] = "/tmp/dfs-ini-XXXXXX";
    int rc, fd = mkstemp(path);

    assert_true(fd != -1);
    assert_int_equal(write(fd, text, n), n);
    close(fd);
    rc = read_file(&config, CMD_SERVER, path);
    unlink(path);
    return rc;
}

static int read_with(read_fn *read_file, const char *text)
{
    return read_bytes(read_file, text, strlen(text));
}

static int read_text(const char *text)
{
    return read_with(ini_read, text);
}

/* Lists of every length around the pieces that they are cut into, between two other options. */
static void a_list_of_any_length_is_read_whole(void **)
{
    static char list[4000], text[5000];

    for (size_t entries = 1; entries < 200; entries++) {
        size_t n = 0;

        for (size_t i = 0; i < entries; i++)
            n += (size_t)snprintf(list + n, sizeof list - n, "%s10.%zu.0.%zu", i != 0 ? "," : "", i % 7, i);
        snprintf(text, sizeof text, "[common]\npulseSeconds = 7\nwhiteList = %s\nidleTimeout = 11\n[master]\nport = 1234\n", list);
        assert_int_equal(read_text(text), 0);
        assert_string_equal(config.common.white_list, list);
        assert_int_equal(config.common.pulse_s, 7);
        assert_int_equal(config.common.idle_timeout_s, 11);
        assert_int_equal(config.master.port, 1234);
    }
}

static void lines_may_be_indented(void **)
{
    assert_int_equal(read_text("[master]\n  port = 1234\n\tgrowth = 3\n  ; a comment\n\n  [volume]\n   port = 4321"), 0);
    assert_int_equal(config.master.port, 1234);
    assert_int_equal(config.master.growth, 3);
    assert_int_equal(config.volume.port, 4321);
}

static void a_choice_takes_only_its_values(void **)
{
    assert_int_not_equal(read_text("[volume]\nwriteCache = 64\n"), 0);
    assert_int_equal(read_text("[volume]\nwriteCache = off\n"), 0);
    assert_int_equal(config.volume.write_cache, WRITE_CACHE_OFF);
}

static void what_is_wrong_is_refused(void **)
{
    static char text[10000];
    static const char *const wrong[] = {
        "[common]\nwhiteList = 10.0.0.1,\n  10.0.0.2\n", /* half of it would let the others in or out */
        "[common]\nnothing = 1\n",
        "[elsewhere]\nport = 1\n",
        "[master]\nport\n",
        "[volume]\nmaster = nowhere:x\n",
    };

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        assert_int_equal(read_text(wrong[i]), -1);
    /* a name that is longer than inih's buffer, without a place to cut it; a line longer than ours */
    for (size_t n = 400; n <= 9000; n += 8600) {
        snprintf(text, sizeof text, "[volume]\ndir = ");
        memset(text + strlen(text), 'x', n);
        assert_int_equal(read_text(text), -1);
        memset(text, 0, sizeof text);
    }
}

static void a_comment_may_stand_behind_a_value(void **)
{
    static const char *const lines[] = {"growth = 3 ; three", "growth = 3 # three", "growth=3\t#", "growth = \"3\" # it's \"three\""};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        char text[128];

        snprintf(text, sizeof text, "[master] # the one\n  # nothing\n%s\nport = 1234\n", lines[i]);
        config.master.growth = 0;
        assert_int_equal(read_text(text), 0);
        assert_int_equal(config.master.growth, 3);
        assert_int_equal(config.master.port, 1234);
    }
    assert_int_equal(read_text("dir = /a#b\n"), 0); /* without a blank it belongs to the name */
    assert_string_equal(config.common.dir, "/a#b");
    assert_int_equal(read_text("dir = \"/a #b\"\n"), 0);
    assert_string_equal(config.common.dir, "/a #b");
}

/* SeaweedFS's own file: every way that it takes. */
static void options_are_split_as_the_peer_does(void **)
{
    static const char *const lines[] = {
        "dir=/a:b", "dir /a:b", "dir: /a:b", "dir:/a:b", "dir = /a:b", "dir\t/a:b", "dir : /a:b", "-dir=/a:b", "--dir /a:b",
        "  dir   =   \"/a:b\"  ", ("\xef\xbb\xbf" "dir=/a:b"),
    };

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        config.common.dir = "";
        assert_int_equal(read_with(options_file_read, lines[i]), 0);
        assert_string_equal(config.common.dir, "/a:b");
    }
    assert_int_equal(read_with(options_file_read, "ip.bind ::1\nmaster.volumePreallocate\n"), 0);
    assert_string_equal(config.common.ip_bind, "::1");
    assert_true(config.master.volume_preallocate);
    assert_int_equal(read_with(options_file_read, "max 3 4\nnothing 3\n"), -1);
}

/* As editors, Windows and web pages leave a file: read as it is meant, or refused. */
static void files_are_as_people_save_them(void **)
{
    static const char *const same[] = {
        "\xef\xbb\xbf[master]\nport = 1234\ngrowth = 3", "\xef\xbb\xbf; a node\n[master]\nport = 1234\ngrowth = 3",
        "[master]  \r\nport = 1234  \r\n\r\ngrowth = 3\r\n", "[master]\n-port = 1234\n--growth: 3 ; trois\xc2\xa0!\n",
        "; \xc2\xa0 here\n[master]\nport=1234 #\xa0\ngrowth = 3\n",
    };
    static const char *const misread[] = {
        "; a node\r[master]\rport = 1234\r",    /* one comment */
        "[master]\rport = 1234\r",              /* one section */
        "dir =\xc2\xa0/data\n", "dir = /data\xa0\n", ("\xc2\xa0" "dir = /data\n"),
    };
    static const char wide[] = "\xff\xfe" "d\0i\0r\0=\0/\0a\0\n\0r\0a\0c\0k\0=\0b\0\n";

    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++) {
        config.master.port = config.master.growth = 0;
        assert_int_equal(read_text(same[i]), 0);
        assert_int_equal(config.master.port, 1234);
        assert_int_equal(config.master.growth, 3);
    }
    for (size_t i = 0; i < sizeof misread / sizeof misread[0]; i++)
        assert_int_equal(read_text(misread[i]), -1);
    assert_int_equal(read_with(options_file_read, "dir=\xc2\xa0/data"), -1);
    assert_int_equal(read_with(options_file_read, "dir=/data\rrack=a\r"), -1);
    for (size_t skip = 0; skip <= 2; skip += 2) { /* with its mark and without */
        assert_int_equal(read_bytes(ini_read, wide + skip, sizeof wide - skip), -1);
        assert_int_equal(read_bytes(options_file_read, wide + skip, sizeof wide - skip), -1);
    }
}

/* A folder that is not there is made, so one misread name is an empty store beside the full one. */
static void folders_are_those_that_are_meant(void **)
{
    char made[] = "/tmp/dfs-ini-XXXXXX", with_blank[64], text[256];

    assert_int_equal(read_text("[common]\ndir = /tmp/dfs-none/a , ~/dfs-none\n[master]\ndir = ~\n[volume]\nmax = 5 , 7\n"), 0);
    assert_int_equal(config_finish(&config, CMD_SERVER), 0);
    assert_string_equal(config.volume.dirs[0], "/tmp/dfs-none/a");
    assert_string_equal(config.master.dir, getpwuid(geteuid())->pw_dir);
    snprintf(text, sizeof text, "%s/dfs-none", config.master.dir);
    assert_string_equal(config.volume.dirs[1], text);
    assert_int_equal(config.volume.max_volumes[0], 5);
    /* One that has the very name was made by it, and holds what was stored. */
    assert_non_null(mkdtemp(made));
    snprintf(with_blank, sizeof with_blank, "%s/a ", made);
    assert_int_equal(mkdir(with_blank, 0700), 0);
    snprintf(text, sizeof text, "[common]\ndir = %s,/tmp/dfs-none/b\n", with_blank);
    assert_int_equal(read_text(text), 0);
    assert_int_equal(config_finish(&config, CMD_SERVER), 0);
    assert_string_equal(config.volume.dirs[0], with_blank);
    assert_int_equal(rmdir(with_blank), 0);
    assert_int_equal(rmdir(made), 0);
}

static void what_cannot_be_read_is_no_empty_file(void **)
{
    assert_int_equal(ini_read(&config, CMD_SERVER, "/tmp"), -1);
    assert_int_equal(options_file_read(&config, CMD_SERVER, "/tmp"), -1);
    assert_int_equal(ini_read(&config, CMD_SERVER, "/proc/self/mem"), -1); /* opens, and cannot be read */
    assert_int_equal(options_file_read(&config, CMD_SERVER, "/proc/self/mem"), -1);
    assert_int_equal(ini_read(&config, CMD_SERVER, "/dev/null"), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_list_of_any_length_is_read_whole),
        TEST(lines_may_be_indented),
        TEST(a_choice_takes_only_its_values),
        TEST(what_is_wrong_is_refused),
        TEST(a_comment_may_stand_behind_a_value),
        TEST(options_are_split_as_the_peer_does),
        TEST(files_are_as_people_save_them),
        TEST(folders_are_those_that_are_meant),
        TEST(what_cannot_be_read_is_no_empty_file),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
