/* net/sys/guarded_call.c: who owns the argument of a call that hangs, and which calls are rejected meanwhile. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "net/sys/guarded_call.h"

#define FOREVER_MS 3600000u

/* A call on it hangs until it is released. */
struct disk {
    sem_t released, discarded;
    atomic_uint calls;
    unsigned timeouts;
};

static void disk_init(struct disk *d)
{
    *d = (struct disk){0};
    sem_init(&d->released, 0, 0);
    sem_init(&d->discarded, 0, 0);
}

static void hang(void *arg)
{
    struct disk *d = arg;

    d->calls++;
    sem_wait(&d->released);
}

static void note_discard(void *arg)
{
    struct disk *d = arg;

    sem_post(&d->discarded);
}

static struct guarded_call call_on(struct disk *d, const char *subject, uint64_t timeout_ms)
{
    return (struct guarded_call){.subject = subject, .timeout_ms = timeout_ms, .run = hang, .discard = note_discard, .arg = d};
}

static bool runs_at_once(const char *subject)
{
    struct disk d;
    struct guarded_call call = call_on(&d, subject, FOREVER_MS);

    disk_init(&d);
    sem_post(&d.released);
    bool has_run = guarded_call_run(&call);

    assert_int_equal(d.calls, has_run);
    assert_int_equal(sem_trywait(&d.discarded) == 0, !has_run);
    return has_run;
}

static void end_abandoned_call(struct disk *d)
{
    assert_int_equal(sem_trywait(&d->discarded), -1);
    sem_post(&d->released);
    sem_wait(&d->discarded);
    assert_int_equal(d->calls, 1);
}

static void an_abandoned_call_blocks_only_its_subject(void **)
{
    static struct disk d;
    struct guarded_call call = call_on(&d, "a", 1);

    disk_init(&d);
    assert_false(guarded_call_run(&call));
    assert_false(runs_at_once("a"));
    assert_true(runs_at_once("b"));
    end_abandoned_call(&d);
    assert_true(runs_at_once("a"));
}

static bool gives_up_at_third_timeout(void *arg)
{
    struct disk *d = arg;

    return ++d->timeouts == 3;
}

static void the_caller_decides_when_to_give_up(void **)
{
    static struct disk d;
    struct guarded_call call = call_on(&d, NULL, 1);

    disk_init(&d);
    call.gives_up = gives_up_at_third_timeout;
    assert_false(guarded_call_run(&call));
    assert_int_equal(d.timeouts, 3);
    assert_true(runs_at_once(NULL));
    end_abandoned_call(&d);
}

static bool releases_at_third_timeout(void *arg)
{
    struct disk *d = arg;

    if (++d->timeouts == 3)
        sem_post(&d->released);
    return false;
}

static void a_slow_call_keeps_its_argument(void **)
{
    struct disk d;
    struct guarded_call call = call_on(&d, NULL, 1);

    disk_init(&d);
    call.gives_up = releases_at_third_timeout;
    assert_true(guarded_call_run(&call));
    assert_true(d.timeouts >= 3);
    assert_int_equal(sem_trywait(&d.discarded), -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_abandoned_call_blocks_only_its_subject),
        cmocka_unit_test(the_caller_decides_when_to_give_up),
        cmocka_unit_test(a_slow_call_keeps_its_argument),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
