/* The survey of net/client/master_survey.h for a command, and the printing of what masters report.  One thread; calls block. */
#ifndef DFS_CLI_ADMIN_SURVEY_H
#define DFS_CLI_ADMIN_SURVEY_H

#include "cli/admin/tool.h"
#include "net/client/master_survey.h"
#include "net/client/sync_client.h"

/* Surveys o->server within o->status_timeout_ms.  Returns 0 even if no master responds; the caller frees *out.  Otherwise prints an
 * error in the name of `tool` and returns the exit status. */
int survey_masters(const char *tool, const struct tool_options *o, struct survey **out);
/* The same, but repeats the survey while the cluster is starting, and says so on a terminal.  The last survey begins within
 * o->status_timeout_ms. */
int survey_started_masters(const char *tool, const struct tool_options *o, struct survey **out);
/* One of those two, but it is an error unless survey_best() is a master of a Raft cluster. */
int survey_group(const char *tool, const struct tool_options *o, bool awaits_start, struct survey **out);

/* Whether the command has only tried the default address, so that a cluster may well be running elsewhere. */
bool survey_is_guess(const struct tool_options *o);
#define SURVEY_ADVICE_MAX 400u
/* What the user should do when no master responds: one sentence in lower case, without a period. */
void survey_advise(const struct tool_options *o, char out[SURVEY_ADVICE_MAX]);
/* For a command that has failed: prints a line if the cause may be that this user cannot read dfs.ini. */
void survey_explain_failure(const char *tool, const struct tool_options *o);

/* The member of a JSON object as a number; 0 if it is missing, negative or no integer. */
uint64_t survey_number(const json_t *object, const char *key);

/* Print to standard output: a document, which is released; the strings of an array, which may be NULL. */
void survey_print_json(json_t *document);
void survey_print_lines(const json_t *texts);

#endif
