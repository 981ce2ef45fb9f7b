/* What the tools share.  Nobody else includes this. */
#ifndef DFS_CLI_ADMIN_TOOL_RUN_H
#define DFS_CLI_ADMIN_TOOL_RUN_H

#include "cli/admin/tool.h"
#include "net/client/sync_client.h"
#include "net/text/jsonw.h"

/* One line on standard error: "dfs upload: cannot ...", with unprintable bytes escaped.  Returns 1, the exit status. */
int tool_complain(const char *tool, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* The same for a wrong command line.  Returns 2. */
int tool_usage(const char *tool, const char *why);
int tool_usagef(const char *tool, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Prints a remark to standard output, or with -json to standard error.  The format has its own newline. */
void tool_say(const struct tool_options *o, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Parse a word of the command line: a volume server in a form of address_forms.h, which is normalized, or a volume id.
 * They return 0, or 2 after a message. */
int tool_parse_server(const char *tool, const char *text, char out[ADDR_TEXT_MAX]);
int tool_parse_volume_id(const char *tool, const char *text, uint32_t *out);
/* The part of the text after a scheme such as "fs://", or all of it if it does not begin with that. */
const char *tool_skip_scheme(const char *text, const char *scheme);

/* The last such line, without the tool's name; "" when there was none.  Valid until the next. */
const char *tool_last_complaint(void);

/* A client of the masters, or a line and NULL.  It waits briefly for masters that are starting. */
struct sync_client *tool_client(const char *tool, const struct tool_options *o);
/* The same without that wait, for a command that may need no master. */
struct sync_client *tool_client_for_servers(const char *tool, const struct tool_options *o);

/* Parses a file id from the command line.  Returns 0, or 1 after an error message. */
int tool_parse_fid(const char *tool, const char *text, struct fid *out);
/* Prints why the operation on the object that `text` names has failed.  Returns 1. */
int tool_object_failed(const char *tool, const struct object_op *op, const char *text);

#endif
