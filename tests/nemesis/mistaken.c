/* Linked with the objects of dfs or of mount_driver.c, it makes a program with the mistake that MISTAKE in the environment names.
 */
#include <stdlib.h>
#include <string.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/journal/injected_bugs.h"
#include "master/topology/injected_bugs.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/tools/point_bugs.h"

/* The index of MISTAKE among the names, or 0. */
static size_t chosen(const char *const *names, size_t count)
{
    const char *name = getenv("MISTAKE");

    for (size_t i = 0; name != NULL && i < count; i++)
        if (strcmp(name, names[i]) == 0)
            return i;
    return 0;
}

__attribute__((constructor)) static void choose_mistake(void)
{
    static const char *const names[] = {
        [BUG_NONE] = "none",
        [BUG_NO_GENERATION_CHECK] = "no_generation_check",
        [BUG_NO_SPOOL] = "no_spool",
        [BUG_RETURNED_REPLICA_SERVES] = "returned_replica_serves",
        [BUG_VACUUM_DROPS_TOMBSTONES] = "vacuum_drops_tombstones",
        [BUG_ROLLBACKS_FORGOTTEN] = "rollbacks_forgotten",
        [BUG_DIGEST_BLIND] = "digest_blind",
        [BUG_TOO_FEW_REPLICAS] = "too_few_replicas",
        [BUG_SILENT_PEER_COUNTS] = "silent_peer_counts",
        [BUG_MOVE_DROPS_LAST_WRITES] = "move_drops_last_writes",
        [BUG_STUBS_OLD_VERSION] = "stubs_old_version",
        [BUG_NO_VERIFICATION] = "no_verification",
    };
    static const char *const master_names[] = {
        [MASTER_BUG_NONE] = "none",
        [MASTER_BUG_DOMAIN_IGNORED] = "domain_ignored",
        [MASTER_BUG_RETIRES_USED_SET] = "retires_used_set",
    };
    static const char *const journal_names[] = {
        [JOURNAL_BUG_NONE] = "none",
        [JOURNAL_BUG_ACK_BEFORE_STORED] = "ack_before_stored",
        [JOURNAL_BUG_NO_LEASE_CHECK] = "no_lease_check",
        [JOURNAL_BUG_SKIP_LAST_RECORD] = "skip_last_record",
        [JOURNAL_BUG_ERROR_IS_ABSENT] = "error_is_absent",
        [JOURNAL_BUG_NO_FSYNC] = "no_fsync",
        [JOURNAL_BUG_READS_UNACKNOWLEDGED] = "reads_unacknowledged",
        [JOURNAL_BUG_NO_CONDITIONS] = "no_conditions",
        [JOURNAL_BUG_NEW_TICKET] = "new_ticket",
        [JOURNAL_BUG_IGNORES_FENCE] = "ignores_fence",
        [JOURNAL_BUG_WRITES_UNCLAIMED] = "writes_unclaimed",
        [JOURNAL_BUG_RESUMES_BLINDLY] = "resumes_blindly",
        [JOURNAL_BUG_REMOVE_WHEN_SENT] = "remove_when_sent",
        [JOURNAL_BUG_LOSS_NOT_COUNTED] = "loss_not_counted",
        [JOURNAL_BUG_REUSE_ANY_PIN] = "reuse_any_pin",
    };
    static const char *const fs_names[] = {
        [FS_BUG_NONE] = "none",
        [FS_BUG_CLOSE_DOES_NOT_WAIT] = "close_does_not_wait",
        [FS_BUG_NO_INVALIDATION] = "no_invalidation",
        [FS_BUG_OPENS_OLD_NAME] = "opens_old_name",
        [FS_BUG_APPENDS_AT_OWN_SIZE] = "appends_at_own_size",
        [FS_BUG_NO_FENCE] = "no_fence",
    };
    static const char *const point_names[] = {
        [POINT_BUG_NONE] = "none",
        [POINT_BUG_COPY_BEFORE_PIN] = "copy_before_pin",
        [POINT_BUG_NO_TOMBSTONES] = "no_tombstones",
        [POINT_BUG_COMPACT_TO_NEWEST] = "compact_to_newest",
    };

    point_bug = (enum point_bug_kind)chosen(point_names, sizeof point_names / sizeof *point_names);
    injected_bug = (enum injected_bug_kind)chosen(names, sizeof names / sizeof *names);
    master_bug = (enum master_bug_kind)chosen(master_names, sizeof master_names / sizeof *master_names);
    journal_bug = (enum journal_bug_kind)chosen(journal_names, sizeof journal_names / sizeof *journal_names);
    fs_bug = (enum fs_bug_kind)chosen(fs_names, sizeof fs_names / sizeof *fs_names);
}
