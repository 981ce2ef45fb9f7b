/* Writes log lines on a thread of its own, so that a log which hangs does not stop the threads that log.
 *
 * A caller waits until its line has been written.  If that takes longer than LOG_QUEUE_WAIT_MS, no caller waits until the queue
 * is empty again, and a crash loses what is queued.  Lines that do not fit meanwhile are counted and dropped. */
#ifndef DFS_NET_SYS_LOG_QUEUE_H
#define DFS_NET_SYS_LOG_QUEUE_H

#include <stddef.h>
#include <stdint.h>

#define LOG_QUEUE_WAIT_MS 500u
#define LOG_QUEUE_EXIT_MS 5000u
#define LOG_QUEUE_BYTES (256u << 10)

/* These are called on the queue's thread, and may block. */
struct log_queue_ops {
    void (*write)(const char *line, size_t n);
    void (*report_dropped)(uint64_t lines);
    void (*reopen)(void);
};

/* Starts the thread, which runs until the process exits; exit() flushes the queue for up to LOG_QUEUE_EXIT_MS.  Call it
 * once, before other threads log.  DFS_ENOTHREAD. */
int log_queue_start(struct log_queue_ops ops);
/* Copies one line, whose only newline is its last byte.  False: the queue has not been started.  Any thread. */
bool log_queue_put(const char *line, size_t n);
/* Has reopen() called, and waits for it as for a line.  The queue must have been started.  Any thread. */
void log_queue_reopen(void);
/* Waits for up to `ms` until everything that is queued now has been written.  Any thread. */
void log_queue_flush(uint32_t ms);

#endif
