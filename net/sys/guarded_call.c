/* Starts a thread for each call, and lists those that were abandoned until they end. */
#include "net/sys/guarded_call.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "net/sys/thread.h"

struct job {
    struct guarded_call call;
    bool has_ended, is_abandoned; /* under the lock; a job that is abandoned frees itself */
    LIST_ENTRY(job) link;
    char subject[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended = PTHREAD_COND_INITIALIZER;
static LIST_HEAD(, job) abandoned = LIST_HEAD_INITIALIZER(abandoned);

static void discard(const struct guarded_call *call)
{
    if (call->discard != NULL)
        call->discard(call->arg);
}

static void *job_main(void *arg)
{
    struct job *j = arg;

    j->call.run(j->call.arg);
    pthread_mutex_lock(&lock);
    j->has_ended = true;
    if (j->is_abandoned) {
        LIST_REMOVE(j, link);
        discard(&j->call);
        free(j);
    }
    pthread_cond_broadcast(&ended);
    pthread_mutex_unlock(&lock);
    return NULL;
}

static bool still_hangs(const struct guarded_call *call)
{
    const struct job *j;
    bool hangs = false;

    pthread_mutex_lock(&lock);
    LIST_FOREACH (j, &abandoned, link)
        hangs |= j->call.run == call->run && strcmp(j->subject, call->subject) == 0;
    pthread_mutex_unlock(&lock);
    return hangs;
}

/* Returns NULL without memory. */
static struct job *job_new(const struct guarded_call *call)
{
    size_t subject_bytes = strlen(call->subject) + 1;
    struct job *j = calloc(1, sizeof *j + subject_bytes);

    if (j == NULL)
        return NULL;
    j->call = *call;
    j->call.subject = memcpy(j->subject, call->subject, subject_bytes);
    return j;
}

/* Returns false if it has abandoned the job. */
static bool await_end(struct job *j)
{
    struct timespec deadline = thread_deadline(j->call.timeout_ms);
    int rc = 0;

    pthread_mutex_lock(&lock);
    while (!j->has_ended && rc == 0)
        rc = thread_wait(&ended, &lock, &deadline);
    bool has_ended = j->has_ended;

    j->is_abandoned = !has_ended;
    if (!has_ended)
        LIST_INSERT_HEAD(&abandoned, j, link);
    pthread_mutex_unlock(&lock);
    return has_ended;
}

bool guarded_call_run(const struct guarded_call *call)
{
    if (still_hangs(call)) {
        discard(call);
        return false;
    }
    struct job *j = job_new(call);
    pthread_t thread;

    if (j == NULL || thread_start(&thread, job_main, j) != 0) {
        call->run(call->arg);
    } else if (await_end(j)) {
        pthread_join(thread, NULL);
    } else {
        pthread_detach(thread);
        return false;
    }
    free(j);
    return true;
}
