/* Runs a call that may never return, as on a disk that hangs, on a thread that the caller can abandon. */
#ifndef DFS_NET_SYS_GUARDED_CALL_H
#define DFS_NET_SYS_GUARDED_CALL_H

#include <stdint.h>

struct guarded_call {
    const char *subject;     /* such as a path; it is copied.  NULL: the caller limits its abandoned calls itself */
    const char *thread_name; /* a constant of at most 15 bytes; may be NULL */
    uint64_t timeout_ms;
    void (*run)(void *arg);
    /* May be NULL.  Decides after each timeout whether the call is abandoned, or gets another timeout.  It runs on the
     * caller's thread, beside run() but never beside discard().  If it returns true, discard() is certain to follow the
     * end of run(), even if that has just returned. */
    bool (*gives_up)(void *arg);
    void (*discard)(void *arg); /* frees the argument of an abandoned call, on any thread; may be NULL */
    void *arg;
};

/* Returns true once run() has returned.  False: the call is abandoned, and `arg` is no longer the caller's.  That happens after the
 * timeout, or at once while an abandoned call of the same function has the same subject.  If no thread can be started, it runs
 * unguarded.  Any thread but a loop. */
bool guarded_call_run(const struct guarded_call *call);
/* Whether an abandoned call of the same function has the same subject, so that this one would not run.  Any thread. */
bool guarded_call_still_hangs(const struct guarded_call *call);

#endif
