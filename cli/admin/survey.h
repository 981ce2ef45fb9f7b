/* What each of a list of masters says at /cluster/status, asked of all at once.  One thread. */
#ifndef DFS_CLI_ADMIN_SURVEY_H
#define DFS_CLI_ADMIN_SURVEY_H

#include <jansson.h>

#include "cli/admin/tool.h"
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

/* Asks o->server, and the leader that those name.  Blocks for o->status_timeout_ms at most for each of the two, and not for long
 * once a leader has answered.  0 when survey_best() is a master of a group; else an exit status and a line from `tool`. */
int survey_group(const char *tool, const struct tool_options *o, struct survey **out);
/* The same, but 0 whoever has answered, also nobody. */
int survey_masters(const char *tool, const struct tool_options *o, struct survey **out);
void survey_free(struct survey *s);

/* Whom to believe: a member before others, then the greater term, then the leader, then who knows of one.  NULL: none answered. */
const struct surveyed *survey_best(const struct survey *s);
/* A text in an object, which may be NULL; "" when there is none. */
const char *survey_text(const json_t *object, const char *key);
/* To standard output: a document, which is taken; the texts of an array, which may be NULL. */
void survey_print_json(json_t *document);
void survey_print_lines(const json_t *texts);

#endif
