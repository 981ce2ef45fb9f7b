/* The users and service accounts of an import, in the three phases of import.h.  Each becomes a key with its id and secret.  A
 * user's key has the policies of the user and of its groups, since dfs has no groups.  Main thread. */
#ifndef DFS_CLI_S3_IMPORT_ACCOUNTS_H
#define DFS_CLI_S3_IMPORT_ACCOUNTS_H

#include <jansson.h>

#include "cli/s3/import/import.h"

struct imported_account {
    S3__AccessKey key; /* its texts are in `texts` */
    enum report_subject subject;
    enum report_outcome outcome;
    const struct imported_account *parent; /* the user of a service account, or NULL */
    bool needs_root;                       /* key.user_name is a parent that the export lacks, so it must be the root user */
};

/* Zeroed, it is empty. */
struct imported_accounts {
    struct imported_account *v; /* the users come first */
    size_t count;
    json_t *texts;
};

/* Does nothing without im->iam. */
int accounts_read(struct import *im, struct imported_accounts *out);
int accounts_plan(struct import *im, struct imported_accounts *all);
int accounts_apply(struct import *im, struct imported_accounts *all);
void accounts_release(struct imported_accounts *all);

#endif
