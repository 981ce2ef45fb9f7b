/* Each invariant of the holder in gateway/fs/LEASES.md has a check that an injected bug trips, and that passes without the bug. */
#include "tests/unit/bench/unit.h"

#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "needle/injected.h"
#include "needle/verify.h"
#include "tests/support/fs_batch_rig.h"

#define TERM_MS (FS_LEASE_MS + FS_LEASE_MARGIN_MS)

static const char *injected_bug = "";
static struct rig_mount a, b; /* the first buffers */
static uint64_t directory;

bool bug_is_injected(const char *constant)
{
    return strcmp(constant, injected_bug) == 0;
}

/* ---- steps ---- */

static void ask_for_lease(struct rig_mount *m)
{
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = directory));

    call->directory_request = FS_MESSAGE(DirectoryRequest, directory_request, .directory = directory);
    rig_call_as(m, call);
}

static void create_as(struct rig_mount *m)
{
    RIG_CALL_AS(m, CREATE, Create, create, .directory = directory, .name = rig_text("new"), .mode = S_IFREG);
}

static void look_up_as(struct rig_mount *m)
{
    RIG_CALL_AS(m, LOOKUP, Lookup, lookup, .directory = directory, .name = rig_text("f"));
}

/* ---- scenarios ---- */

static void take_exclusive_lease(void)
{
    ask_for_lease(&a);
    create_as(&a);
}

/* The lease of the second mount stays in the table after its return. */
static void change_beside_a_returned_lease(void)
{
    ask_for_lease(&b);
    take_exclusive_lease();
    const Fs__LeaseNotice *notice = RIG_CALL_AS(&b, WATCH_LEASES, WatchLeases, watch_leases, .number = 0)->lease_notices[0];

    RIG_CALL_AS(&b, RETURN_LEASE, ReturnLease, return_lease, .feed_id = notice->feed_id, .number = notice->number,
                .directory = directory);
    create_as(&a);
}

static void read_under_an_exclusive_lease(void)
{
    take_exclusive_lease();
    look_up_as(&b);
}

static void read_after_a_takeover(void)
{
    take_exclusive_lease();
    rig_take_over();
    look_up_as(&b);
}

static void leave_a_notice_unanswered(void)
{
    ask_for_lease(&b);
    create_as(&a);
    RIG_CALL_AS(&b, POLL, Poll, poll, .census = 0);
    rig.now_ms += TERM_MS;
    create_as(&a);
}

static void remove_a_leased_name(void)
{
    look_up_as(&b);
    RIG_CALL_AS(&a, UNLINK, Unlink, unlink, .directory = directory, .name = rig_text("f"));
}

static void lower_the_quota_under_a_backlog(void)
{
    take_exclusive_lease();
    rig_buffer_create(&a, directory, "buffered", S_IFREG);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_files = true, .files = 1);
    rig_send_batch(&a, false);
}

/* ---- running them ---- */

static const struct {
    const char *bug, *check;
    void (*scenario)(void);
} cases[] = {
    {"FS_BUG_EXCLUSIVE_NOT_ALONE", "verify_exclusive_is_alone", change_beside_a_returned_lease},
    {"FS_BUG_READS_DO_NOT_RECALL", "verify_no_exclusive_lease", read_under_an_exclusive_lease},
    {"FS_BUG_READS_PASS_TAKEOVER", "verify_no_covering_period", read_after_a_takeover},
    {"FS_BUG_NO_DIRECTORY_RECALL", "verify_directory_leases_have_ended", leave_a_notice_unanswered},
    {"FS_BUG_NO_INODE_RECALL", "verify_inode_leases_have_ended", remove_a_leased_name},
    {"FS_BUG_RENEWS_WITH_NOTICE", "verify_notice_stops_renewal", leave_a_notice_unanswered},
    {"FS_BUG_PERIOD_NOT_STORED", "verify_period_is_in_row", take_exclusive_lease},
    {"FS_BUG_MISCOUNTS_NOTICES", "verify_counts", leave_a_notice_unanswered},
    {"FS_BUG_QUOTA_DROPS_BACKLOG", "verify_backlog_has_room", lower_the_quota_under_a_backlog},
};

static void run(void (*scenario)(void), const char *bug)
{
    rig_start();
    directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);
    rig_make(directory, "f", S_IFREG);
    rig_mount(&a, 0, true);
    rig_mount(&b, 0, false);
    rig.now_ms += 2 * (uint64_t)TERM_MS; /* the directory is quiet then */
    injected_bug = bug;
    scenario();
    rig_stop();
}

/* Returns the status of a process that runs the scenario, and what it has printed. */
static int run_in_child(void (*scenario)(void), const char *bug, char *text, size_t size)
{
    int fds[2], status;
    size_t used = 0;

    assert_int_equal(pipe(fds), 0);
    pid_t pid = fork();

    assert_true(pid != -1);
    if (pid == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        signal(SIGABRT, SIG_DFL);
        dup2(fds[1], STDERR_FILENO);
        run(scenario, bug);
        _exit(0);
    }
    close(fds[1]);
    for (ssize_t n = 1; n > 0; used += n > 0 ? (size_t)n : 0)
        n = read(fds[0], text + used, size - 1 - used);
    text[used] = '\0';
    close(fds[0]);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return status;
}

static void no_check_fails_without_a_bug(void **)
{
    for (size_t i = 0; i < ARRAY_LEN(cases); i++)
        run(cases[i].scenario, "");
}

static void each_bug_trips_its_check(void **)
{
    static char text[16384];

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        int status = run_in_child(cases[i].scenario, cases[i].bug, text, sizeof text);

        if (status == 0 || strstr(text, cases[i].check) == NULL)
            fail_msg("%s has not tripped %s(): %s", cases[i].bug, cases[i].check, text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_check_fails_without_a_bug),
        cmocka_unit_test(each_bug_trips_its_check),
    };

    verify_enabled = true;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
