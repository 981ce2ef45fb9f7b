/* Finds out whether the files of a binding can be served, and if not, what would help.  Like binding_search.h, it chooses the calls
 * to the file systems and judges their results, but sends none.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BINDING_DIAGNOSIS_H
#define DFS_GATEWAY_S3_BASE_BINDING_DIAGNOSIS_H

#include "gateway/s3/base/binding_search.h"
#include "net/cluster/journal_register.h"

enum diagnosis_step {
    DIAGNOSIS_GET_FILE_SYSTEM,
    DIAGNOSIS_GET_SUBVOLUME,
    DIAGNOSIS_SEARCH_NAME,
    DIAGNOSIS_FIND_NAMESAKE,
    DIAGNOSIS_DONE
};

struct binding_diagnosis {
    enum diagnosis_step step;
    enum s3_binding_fault fault; /* these two are valid with DIAGNOSIS_DONE */
    uint64_t undo_since_s;       /* see struct s3_broken_bindings */

    /* private */
    const S3__Binding *binding;
    bool has_buckets;
    uint64_t removed_ms;
    struct binding_search search;
    Fs__Call call;
    union {
        Fs__GetFileSystem get_file_system;
        Fs__GetSubvolume get_subvolume;
        Fs__ListEntries list_entries;
        Fs__ListSubvolumes list_subvolumes;
    };
};

/* The binding is borrowed until the diagnosis is done. */
void binding_diagnosis_begin(struct binding_diagnosis *d, const S3__Binding *binding);
/* The call of the present step, which is not DIAGNOSIS_DONE, and its partition.  It is in *d, and valid until the next use of that.
 */
Fs__Call *binding_diagnosis_call(struct binding_diagnosis *d, uint32_t *partition);
/* Takes the result of that call, with or without an error, and goes to the next step.  NULL stands for a partition or a service
 * that does not exist. */
void binding_diagnosis_take(struct binding_diagnosis *d, const Fs__Result *result);

#endif
