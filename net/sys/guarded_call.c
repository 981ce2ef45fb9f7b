/* Starts a thread for each call, and lists those that were abandoned until they end.
 *
 * A job's lock is taken before that of the list.  No callback runs under the latter, so calls never wait for one another. */
#include "net/sys/guarded_call.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "net/sys/thread.h"

struct job {
    struct guarded_call call; /* its subject is the copy below */
    pthread_mutex_t lock;
    pthread_cond_t ended;
    bool has_ended, is_abandoned; /* under the lock; a job that is abandoned frees itself */
    LIST_ENTRY(job) link;
    char subject[];
};

static pthread_mutex_t list_lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, job) abandoned = LIST_HEAD_INITIALIZER(abandoned);

static void discard(const struct guarded_call *call)
{
    if (call->discard != NULL)
        call->discard(call->arg);
}

/* Returns NULL without memory. */
static struct job *job_new(const struct guarded_call *call)
{
    const char *subject = call->subject != NULL ? call->subject : "";
    size_t subject_bytes = strlen(subject) + 1;
    struct job *j = calloc(1, sizeof *j + subject_bytes);

    if (j == NULL)
        return NULL;
    j->call = *call;
    j->call.subject = memcpy(j->subject, subject, subject_bytes);
    pthread_mutex_init(&j->lock, NULL);
    pthread_cond_init(&j->ended, NULL);
    return j;
}

static void job_free(struct job *j)
{
    if (j == NULL)
        return;
    pthread_cond_destroy(&j->ended);
    pthread_mutex_destroy(&j->lock);
    free(j);
}

static void *job_main(void *arg)
{
    struct job *j = arg;

    if (j->call.thread_name != NULL)
        pthread_setname_np(pthread_self(), j->call.thread_name);
    j->call.run(j->call.arg);
    pthread_mutex_lock(&j->lock);
    bool is_abandoned = j->is_abandoned;

    j->has_ended = true;
    pthread_cond_signal(&j->ended);
    pthread_mutex_unlock(&j->lock);
    if (!is_abandoned)
        return NULL;
    pthread_mutex_lock(&list_lock);
    LIST_REMOVE(j, link);
    pthread_mutex_unlock(&list_lock);
    discard(&j->call);
    job_free(j);
    return NULL;
}

bool guarded_call_still_hangs(const struct guarded_call *call)
{
    const struct job *j;
    bool hangs = false;

    if (call->subject == NULL)
        return false;
    pthread_mutex_lock(&list_lock);
    LIST_FOREACH (j, &abandoned, link)
        hangs |= j->call.run == call->run && strcmp(j->subject, call->subject) == 0;
    pthread_mutex_unlock(&list_lock);
    return hangs;
}

/* Waits for one timeout, and returns whether the job has ended. */
static bool ends_in_time_locked(struct job *j)
{
    struct timespec deadline = thread_deadline(j->call.timeout_ms);
    int rc = 0;

    while (!j->has_ended && rc == 0)
        rc = thread_wait(&j->ended, &j->lock, &deadline);
    return j->has_ended;
}

static void abandon_locked(struct job *j)
{
    j->is_abandoned = true;
    pthread_mutex_lock(&list_lock);
    LIST_INSERT_HEAD(&abandoned, j, link);
    pthread_mutex_unlock(&list_lock);
}

/* Returns false if it has abandoned the job. */
static bool await_end(struct job *j)
{
    pthread_mutex_lock(&j->lock);
    while (!j->is_abandoned && !ends_in_time_locked(j))
        if (j->call.gives_up == NULL || j->call.gives_up(j->call.arg))
            abandon_locked(j);
    bool has_ended = j->has_ended;

    pthread_mutex_unlock(&j->lock);
    return has_ended;
}

bool guarded_call_run(const struct guarded_call *call)
{
    if (guarded_call_still_hangs(call)) {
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
    job_free(j);
    return true;
}
