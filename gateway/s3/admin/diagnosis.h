/* Finds out whether the files of a binding can be served, and if not, what would help.  It changes nothing. */
#ifndef DFS_GATEWAY_S3_ADMIN_DIAGNOSIS_H
#define DFS_GATEWAY_S3_ADMIN_DIAGNOSIS_H

#include "gateway/s3/admin/caller.h"
#include "net/cluster/journal_register.h"

struct binding_diagnosis {
    enum s3_binding_fault fault;
    uint64_t undo_since_s; /* see struct s3_broken_bindings */
};

/* Returns 0, or the DFS_E* code of a call that has got no response. */
int s3_admin_diagnose(struct fs_caller files, const S3__Binding *binding, struct binding_diagnosis *out);

#endif
