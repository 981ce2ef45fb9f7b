/* Defaults and what the tools have in common. */
#include "cli/admin/tool.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/client/master_start.h"
#include "net/health/advice.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

/* The tools run on one thread. */
static char complaint[1024];

int tool_complain(const char *tool, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(complaint, sizeof complaint, fmt, ap);
    va_end(ap);
    fprintf(stderr, "dfs %s: ", tool);
    advice_print(stderr, complaint, strlen(complaint));
    fputc('\n', stderr);
    return 1;
}

int tool_usage(const char *tool, const char *why)
{
    tool_complain(tool, "%s", why);
    return 2;
}

const char *tool_last_complaint(void)
{
    return complaint;
}

int tool_usagef(const char *tool, const char *fmt, ...)
{
    char why[sizeof complaint];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(why, sizeof why, fmt, ap);
    va_end(ap);
    return tool_usage(tool, why);
}

void tool_say(const struct tool_options *o, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vfprintf(o->json ? stderr : stdout, fmt, ap);
    va_end(ap);
}

int tool_parse_server(const char *tool, const char *text, char out[ADDR_TEXT_MAX])
{
    if (!address_of_volume_server(bytes_str(text), out))
        return tool_usagef(tool, "'%.100s' is not a server: write host:port, as `dfs node ls` shows it", text);
    return 0;
}

const char *tool_skip_scheme(const char *text, const char *scheme)
{
    return strncmp(text, scheme, strlen(scheme)) == 0 ? text + strlen(scheme) : text;
}

int tool_parse_volume_id(const char *tool, const char *text, uint32_t *out)
{
    uint64_t id;

    if (!bytes_u64(bytes_str(text), &id) || id == 0 || id > UINT32_MAX)
        return tool_usagef(tool, "'%.100s' is not a volume id: write a number that `dfs volume ls` shows", text);
    *out = (uint32_t)id;
    return 0;
}

struct sync_client *tool_client_for_servers(const char *tool, const struct tool_options *o)
{
    char error[SYNC_ERROR_MAX];
    struct sync_client *c;

    if (rand_init() != 0) {
        tool_complain(tool, "cannot start the random number generator");
        return NULL;
    }
    if (sync_client_new(o->server, o->timeout_ms, o->use_public_url, &c, error) != 0) {
        tool_complain(tool, "%s", error);
        return NULL;
    }
    return c;
}

/* A command's -timeout sets one of the two. */
struct sync_client *tool_client(const char *tool, const struct tool_options *o)
{
    bool is_shorter = o->timeout_ms != 0 && o->timeout_ms < o->status_timeout_ms;

    masters_await_port(o->server, is_shorter ? o->timeout_ms : o->status_timeout_ms);
    return tool_client_for_servers(tool, o);
}

int tool_parse_fid(const char *tool, const char *text, struct fid *out)
{
    if (fid_parse_spelled(bytes_str(text), out) == 0)
        return 0;
    if (strncmp(text, "s3://", strlen("s3://")) != 0)
        return tool_complain(tool, "'%.100s' is not a file id", text);
    return tool_complain(tool,
                         "'%.100s' is not a file id, and this command takes only file ids. For objects, use an S3 client such as "
                         "`aws s3`; for buckets, use `dfs s3 bucket`",
                         text);
}

int tool_object_failed(const char *tool, const struct object_op *op, const char *text)
{
    if (op->rc == DFS_ENOTFOUND && op->status == 404) /* a GET has no body then, and a DELETE a size of 0 */
        return tool_complain(tool, "cannot %s %s at %s:%u: 404: no such file: deleted, expired, or a wrong id", op->req.verb, text,
                             op->addr->host, (unsigned)op->addr->port);
    if (op->rc == DFS_ESTALE)
        return tool_complain(tool, "%s; no up-to-date replica responds (see `dfs status`); -allowStale saves these bytes anyway",
                             op->error);
    return tool_complain(tool, "%s", op->error);
}
