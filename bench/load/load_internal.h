/* What the load engine's files share.  Nobody else includes this.
 *
 * A slot has an operation under way, or sits in one of: the ready list (done in this step, goes on at the end of it), the queue of
 * those whose time has not come (open loop), the wheel (pausing after a failure), or it has ended.  A slot belongs
 * to its worker's loop thread; workers meet in the phase, under its mutex; counters are written by their worker and read by the
 * main thread. */
#ifndef DFS_BENCH_LOAD_LOAD_INTERNAL_H
#define DFS_BENCH_LOAD_LOAD_INTERNAL_H

#include <pthread.h>

#include "bench/load/arrivals.h"
#include "bench/load/load.h"
#include "net/auth/sigv4.h"
#include "net/client/object_form.h"
#include "net/http/http_timing.h"
#include "net/text/text_buffer.h"
#include "net/wheel.h"

#define LOAD_PAUSE_MS 20u /* after a failure, so that a dead server is not asked a million times a second */
#define LOAD_LOOK_MS 100u /* between looks at whether to stop, while nothing is due */
#define LOAD_QUERY_MAX 384u
#define LOAD_TIMED_PIECES 64u

struct load_worker;

/* The times of an operation that is sampled. */
struct load_sample {
    uint32_t weight; /* the operations that it stands for; 0: it is not sampled */
    uint64_t begun_ns, assigned_ns, sent_ns, head_ns;
    bool is_told;
    struct http_timing told;
};

struct load_slot {
    struct load_worker *worker;
    struct load_slot *next; /* in the ready list or in the queue of those that are not due */
    struct wheel_node pause;
    uint32_t number;
    bool has_due;           /* it took an arrival that has not begun */
    bool was_free;          /* before that was due */
    uint64_t start_ns;      /* of the operation; open loop: when it was or is due */

    struct load_op op;
    struct object_op object; /* the same, as the store is asked for it */
    const struct addr *server; /* that has responded; valid in load_slot_ended() after a success */
    struct load_sample sample;
    bool corrupt;
    uint32_t retries;        /* of this operation */
    uint64_t content_key;
    char *body;              /* upload */
    size_t body_cap;
    struct bytes parts[3];   /* of a form; the content is in the middle */
    char query[LOAD_QUERY_MAX]; /* of the last assign; most sizes are like the one before */
    size_t query_n;
    uint64_t query_size_bytes;

    /* of an S3 request */
    bool is_content;             /* the response is the object */
    uint64_t got_bytes;
    struct text_buffer response; /* any other response */
    char version_id[LOAD_S3_VERSION_MAX]; /* of the response, or "" */
};

struct load_count {
    uint64_t started, finished, failed, corrupt, retries, bytes;
    uint64_t latency_sum_ns;
    uint64_t latency_max_ns; /* since the main thread last took it, and set it to 0 */
};

/* Written by the worker with relaxed stores; latency_max_ns by the main thread too, which may lose a sample between two seconds. */
struct load_counters {
    struct load_count kinds[LOAD_KINDS];
    uint64_t last_latency_ns, last_end_ns; /* of the right one that ended last */
};

/* What the workers of one phase share.  Made and read by the main thread. */
struct load_phase {
    const struct load_plan *plan;
    uint64_t start_ns, deadline_ns; /* deadline: UINT64_MAX when there is none */
    int ended_fd;                   /* eventfd; written when the last worker has ended */
    uint32_t running;               /* atomic: workers that have not ended */
    bool stopped;                   /* atomic: begin nothing more */

    pthread_mutex_t mutex; /* of what follows, and of the source */
    struct arrivals arrivals;
    uint64_t begun;
    uint64_t missed;
    uint32_t ran_out;      /* slots that were told LOAD_NO_MORE */
    uint64_t success_ms;   /* when an operation last succeeded */
    uint64_t failures;     /* since then */
    bool gave_up;
    struct load_result *result; /* the workers add only to its `times` */
    char first_error[LOAD_ERROR_MAX];
    char errors[LOAD_KINDS][LOAD_ERROR_MAX];
};

struct load_worker {
    const struct load_options *o;
    struct loop *loop;
    bool started;
    struct object_client client;
    struct wheel pauses;
    int due_fd;             /* timerfd: the head of the queue is due */
    struct event *due_event;
    struct load_slot *due_first, **due_last; /* in the order of their time */
    struct load_slot *ready_first, **ready_last;

    struct load_phase *phase; /* under way; NULL between phases */
    struct load_phase *begin_phase;
    struct loop_msg begin_msg;
    struct load_slot *slots;
    uint32_t slot_count, busy; /* busy: slots that have not ended */
    struct id_pool ids;
    struct submit_servers servers;
    char assign_query[LOAD_QUERY_MAX - 64];
    char upload_query[64];     /* with its question mark, or empty */
    struct object_form form;   /* around the content, when it is sent as a form */
    char sampled_headers[sizeof HTTP_TIMING_REQUEST + 256]; /* of an upload that is sampled */
    struct sigv4_signer signer; /* for the second signer_s */
    uint64_t signer_s;
    char scope[SIGV4_SCOPE_MAX];

    uint64_t begin_cpu_ns, cpu_ns; /* CPU of this thread in the phase */
    uint64_t begin_waited_ns, waited_ns; /* likewise its waits for a core */
    uint32_t unsampled, sample_gap;      /* operations since the last sample, and from that to the next */
    uint64_t operations;                 /* begun in this phase, up to the last sample */
    uint32_t last_volume_id;
    uint64_t verified_pieces, verified_bytes, timed_bytes, timed_ns; /* compared, and the CPU for some of it */
    uint64_t end_ns;           /* of its last answer */
    struct latency latency[LOAD_KINDS];
    struct server_bytes moved; /* in this phase */

    /* Away from the rest. */
    alignas(64) struct load_counters counters;
};

/* ---- load_worker.c ---- */

/* A worker with its thread running; slots: side slots not counted.  first_slot: number of its first one.  0 or a code with one line
 * in error. */
int load_worker_new(const struct load_options *o, uint32_t index, uint32_t first_slot, uint32_t slots, uint32_t connections,
                    struct load_worker **out, char error[LOAD_ERROR_MAX]);
/* Ends the thread; no phase may be under way. */
void load_worker_free(struct load_worker *w);
/* Main thread.  DFS_ENOMEM: not begun. */
int load_worker_begin(struct load_worker *w, struct load_phase *p);
/* Any thread.  latency_max_ns is 0 here. */
struct load_counters load_worker_counters(const struct load_worker *w);
/* The longest right one of a kind since the last call. */
uint64_t load_worker_take_max_ns(struct load_worker *w, int kind);

/* The operation is over: rc 0, or why not.  The slot goes on at the end of this step, or after a pause. */
void load_slot_ended(struct load_slot *s, int rc);
/* Keeps the text if it is the first of its kind, and the first of all; LOAD_KINDS: of no kind. */
void load_phase_error(struct load_phase *p, enum load_kind kind, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Begins nothing more, after a failure that every further operation would repeat. */
void load_phase_give_up(struct load_phase *p);

/* ---- load_ops.c ---- */

/* Texts that stay the same. */
void load_ops_prepare(struct load_worker *w);
/* Begins s->op; ends in load_slot_ended(), perhaps before it returns. */
void load_slot_begin(struct load_slot *s);
/* Generates the content of an upload, and makes it s->parts[1].  DFS_ENOMEM. */
int load_slot_fill(struct load_slot *s, uint64_t key, size_t bytes);
/* Sets s->corrupt if the bytes are not those of s->content_key, `at` bytes after the first one that was requested. */
void load_slot_compare(struct load_slot *s, uint64_t at, struct bytes in);

/* ---- load_sample.c ---- */

/* Decides whether the operation that begins is sampled. */
void load_sample_begin(struct load_slot *s);
/* Takes the server's times from the response. */
void load_sample_head(struct load_slot *s, const struct http_head *head);
/* Adds the times of an operation that has succeeded, if it is sampled.  Under the phase's mutex. */
void load_sample_end(const struct load_slot *s, uint64_t now_ns, struct time_shares *t);

/* ---- load_s3.c ---- */

/* load_slot_begin() for an S3 endpoint. */
void load_s3_begin(struct load_slot *s);

#endif
