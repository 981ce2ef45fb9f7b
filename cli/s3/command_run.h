/* What the commands for keys, roles and buckets share: one run, with its calls and its output.  They block, on the main thread. */
#ifndef DFS_CLI_S3_COMMAND_RUN_H
#define DFS_CLI_S3_COMMAND_RUN_H

#include "cli/s3/holder_call.h"
#include "conf/tool_options.h"
#include "net/text/jsonw.h"

#define NO_GATEWAY_YET "no S3 gateway is ready yet; `dfs server -s3` runs one"

/* A step returns 0, or a code with one line in client.admin.error. */
struct command_run {
    const struct tool_options *options;
    const char *key_name, *bucket_name;
    const char *key_id, *secret; /* of a key that is to be stored */
    const char *file;            /* with a policy */
    S3__Right right;
    uint64_t until_s; /* -until or -expires, in Unix seconds */
    struct partition_client client;
    struct arena arena; /* has the results */
    struct jsonw json;
    bool has_changed;   /* something that gateways may have cached */
    bool may_lack_name; /* bucket_name is also a subcommand */
    bool is_creation;   /* the command says `new` */
    bool is_usage_error;
    bool files_are_unreachable; /* an earlier call to the file systems has failed */
};

#define command_fail(run, rc, ...) (journal_admin_fail(&(run)->client.admin, rc, __VA_ARGS__), (rc))

/* Opens the client, runs the step, and returns the exit status.  With -json, the step adds the members of one object. */
int command_run_step(const char *tool, struct command_run *run, int (*step)(struct command_run *run));
/* It waits for a gateway that is starting. */
struct s3_caller command_caller(struct command_run *run);
/* Puts what a function of gateway/s3/admin has returned into the words of the run.  DFS_ENOTFOUND: no such key or bucket. */
int command_outcome(struct command_run *run, int rc);
/* Calls such a function with the run's caller and these further arguments, and returns its outcome. */
#define COMMAND_ADMIN(run, function, ...) command_outcome(run, function(command_caller(run), __VA_ARGS__))
/* The same for one call.  bucket: the one that is called, or NULL for the first partition. */
int command_call(struct command_run *run, const S3__BucketEntry *bucket, S3__Call *request, S3__Result **out);
/* Removes the key or role run->key_name.  The caller prints the line for people. */
int command_remove_key(struct command_run *run);
/* Reads a text file of up to `max` bytes into the run's arena, as text_trim() with a final NUL.  An empty one is an error. It
 * needs no open client. */
int command_read_file(struct command_run *run, const char *path, size_t max, struct bytes *out);
/* Fails the step because a response lacks something. */
int command_incomplete(struct command_run *run);

#endif
