#include "net/sys/log_queue.h"

#include <stdlib.h>
#include <string.h>

#include "net/sys/thread.h"

static struct log_queue_ops queue_ops;

/* The lock protects everything below, except that the queue's thread reads the lines already in `text` without it. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_requests = PTHREAD_COND_INITIALIZER, has_finished = PTHREAD_COND_INITIALIZER;
static char text[LOG_QUEUE_BYTES];
static size_t text_bytes;
static uint64_t dropped_lines;
static uint64_t requests, finished_requests; /* a request is a line, even a dropped one, or a reopening */
static bool must_reopen, is_stalled;

/* One call for each line, because a pipe keeps only short writes from mixing with those of other processes. */
static void write_lines(size_t n)
{
    for (size_t at = 0; at < n;) {
        const char *newline = memchr(text + at, '\n', n - at);
        size_t end = newline != NULL ? (size_t)(newline - text) + 1 : n;

        queue_ops.write(text + at, end - at);
        at = end;
    }
}

static void *writer_main(void *arg)
{
    (void)pthread_setname_np(pthread_self(), "dfs-log");
    pthread_mutex_lock(&lock);
    for (;;) {
        while (finished_requests == requests) {
            is_stalled = false;
            pthread_cond_wait(&has_requests, &lock);
        }
        size_t n = text_bytes;
        uint64_t dropped = dropped_lines, taken = requests;
        bool reopens = must_reopen;

        dropped_lines = 0;
        must_reopen = false;
        pthread_mutex_unlock(&lock);
        if (reopens)
            queue_ops.reopen();
        write_lines(n);
        if (dropped > 0)
            queue_ops.report_dropped(dropped);
        pthread_mutex_lock(&lock);
        text_bytes -= n;
        memmove(text, text + n, text_bytes);
        finished_requests = taken;
        pthread_cond_broadcast(&has_finished);
    }
    return arg;
}

/* Waits for the requests that have been made so far. */
static void wait_locked(uint32_t ms)
{
    struct timespec deadline = thread_deadline(ms);
    uint64_t target = requests;

    while (finished_requests < target && thread_wait(&has_finished, &lock, &deadline) == 0)
        continue;
    is_stalled |= finished_requests < target;
}

static void request_and_unlock(void)
{
    requests++;
    pthread_cond_signal(&has_requests);
    if (!is_stalled)
        wait_locked(LOG_QUEUE_WAIT_MS);
    pthread_mutex_unlock(&lock);
}

void log_queue_flush(uint32_t ms)
{
    pthread_mutex_lock(&lock);
    wait_locked(ms);
    pthread_mutex_unlock(&lock);
}

static void flush_at_exit(void)
{
    log_queue_flush(LOG_QUEUE_EXIT_MS);
}

int log_queue_start(struct log_queue_ops ops)
{
    pthread_t thread;

    queue_ops = ops;
    int rc = thread_start(&thread, writer_main, NULL);

    if (rc != 0) {
        queue_ops.write = NULL;
        return rc;
    }
    pthread_detach(thread);
    (void)atexit(flush_at_exit);
    return 0;
}

bool log_queue_put(const char *line, size_t n)
{
    if (queue_ops.write == NULL)
        return false;
    pthread_mutex_lock(&lock);
    if (n <= sizeof text - text_bytes) {
        memcpy(text + text_bytes, line, n);
        text_bytes += n;
    } else {
        dropped_lines++;
    }
    request_and_unlock();
    return true;
}

void log_queue_reopen(void)
{
    pthread_mutex_lock(&lock);
    must_reopen = true;
    request_and_unlock();
}
