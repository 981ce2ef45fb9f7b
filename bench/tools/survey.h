/* What each of a list of masters says at /cluster/status, asked of all at once.  One thread. */
#ifndef DFS_BENCH_TOOLS_SURVEY_H
#define DFS_BENCH_TOOLS_SURVEY_H

#include <jansson.h>

#include "net/addr.h"
#include "net/sys/loop.h"

#define SURVEY_MASTERS_MAX 16u
#define SURVEY_ANSWER_MAX 65536u

struct surveyed {
    struct survey *survey;
    char name[ADDR_TEXT_MAX]; /* "host:port" */
    struct addr at;           /* with the host in numbers */
    json_t *status;           /* NULL: `error` says why */
    const json_t *group;      /* its "Group"; NULL for SeaweedFS and for an older dfs */
    const char *error;
    size_t answer_bytes;
    char answer[SURVEY_ANSWER_MAX];
};

struct survey {
    struct loop *loop; /* at rest; the caller may run it for calls of its own */
    struct http_client *client;
    struct loop_timer enough;
    uint32_t count, pending;
    struct surveyed masters[SURVEY_MASTERS_MAX];
};

/* Blocks for timeout_ms at most, and not for long once a leader has answered.  Masters that are silent are no error.  DFS_EINVAL,
 * DFS_ETOOBIG: the list; DFS_ENOMEM. */
int survey_take(const char *masters, uint32_t timeout_ms, struct survey **out);
void survey_free(struct survey *s);

/* Whom to believe: a member before others, then the greater term, then the leader, then who knows of one.  NULL: none answered. */
const struct surveyed *survey_best(const struct survey *s);
/* A text in an object, which may be NULL; "" when there is none. */
const char *survey_text(const json_t *object, const char *key);

#endif
