/* The queue of log lines: a log that hangs stops no caller, and every line is either written in order or counted. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "net/sys/log_queue.h"

#define LINE_BYTES 64u
#define LINES_THAT_FIT (LOG_QUEUE_BYTES / LINE_BYTES)
#define PATIENCE_MS 120000u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static bool hangs;
static uint64_t written, dropped, misplaced, reopened, last_number;

static void write_line(const char *line, size_t n)
{
    uint64_t number = strtoull(line, NULL, 10);

    pthread_mutex_lock(&lock);
    while (hangs)
        pthread_cond_wait(&changed, &lock);
    misplaced += n != LINE_BYTES || number <= last_number;
    last_number = number;
    written++;
    pthread_mutex_unlock(&lock);
}

static void report_dropped(uint64_t lines)
{
    pthread_mutex_lock(&lock);
    dropped += lines;
    pthread_mutex_unlock(&lock);
}

static void reopen(void)
{
    pthread_mutex_lock(&lock);
    reopened++;
    pthread_mutex_unlock(&lock);
}

static void set_hangs(bool on)
{
    pthread_mutex_lock(&lock);
    hangs = on;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}

static bool put(unsigned number)
{
    char line[LINE_BYTES + 1];

    snprintf(line, sizeof line, "%063u\n", number);
    return log_queue_put(line, LINE_BYTES);
}

static void expect(uint64_t want_written, uint64_t want_dropped, uint64_t want_reopened)
{
    pthread_mutex_lock(&lock);
    uint64_t got[] = {written, dropped, reopened, misplaced};

    pthread_mutex_unlock(&lock);
    assert_int_equal(got[0], want_written);
    assert_int_equal(got[1], want_dropped);
    assert_int_equal(got[2], want_reopened);
    assert_int_equal(got[3], 0);
}

static void a_log_that_hangs_stops_no_caller(void **)
{
    unsigned number = 0;

    assert_false(put(number));
    assert_int_equal(log_queue_start((struct log_queue_ops){write_line, report_dropped, reopen}), 0);
    set_hangs(true);
    while (number < LINES_THAT_FIT + 100) /* a wait for each of them would exceed the time limit of a test */
        assert_true(put(++number));
    expect(0, 0, 0);
    log_queue_reopen();
    set_hangs(false);
    log_queue_flush(PATIENCE_MS);
    expect(LINES_THAT_FIT, 100, 1);
    for (unsigned i = 0; i < 10; i++)
        assert_true(put(++number));
    log_queue_flush(PATIENCE_MS);
    expect(LINES_THAT_FIT + 10, 100, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_log_that_hangs_stops_no_caller)};

    return cmocka_run_group_tests_name("log_queue", tests, NULL, NULL);
}
