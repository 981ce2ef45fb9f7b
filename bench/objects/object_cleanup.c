/* Deleting what a run wrote. */
#include "bench/objects/object_cleanup.h"

#include <inttypes.h>
#include <stdio.h>

#include "bench/mode_run.h"
#include "bench/objects/objects_source.h"
#include "bench/report/live.h"
#include "needle/err.h"

int object_cleanup(const char *mode, struct object_list *list, struct load *load)
{
    struct objects_source source = {.list = list};
    struct live live;
    struct load_plan plan = {.source = objects_delete_source(&source), .on_second = live_second, .arg = &live};
    struct load_result result;
    uint64_t failed, removed;
    int rc;

    printf("Cleaning up (deleting benchmark objects)\n");
    fflush(stdout);
    live_begin(&live, "delete", 0, list->ids.count + list->maybe.count);
    rc = load_run(load, &plan, &result);
    live_clear(&live);
    if (rc != 0)
        return mode_complain(mode, "cannot delete: %s", dfs_err_text(rc));
    removed = result.kinds[LOAD_DELETE].finished - source.maybe_removed;
    failed = list->ids.count + list->maybe.count - removed - source.gone - source.maybe_removed - source.maybe_gone;
    printf("Removed %" PRIu64 " objects\n", removed);
    if (source.gone > 0)
        printf("%" PRIu64 " objects were gone already\n", source.gone);
    if (source.maybe_removed > 0)
        printf("Removed %" PRIu64 " more, of writes that did not end well\n", source.maybe_removed);
    printf("Clean up completed and total clean up time: %.6g\n", result.seconds);
    if (result.kinds[LOAD_DELETE].retries > 0)
        printf("Retries of deletes:     %" PRIu64 "\n", result.kinds[LOAD_DELETE].retries);
    fflush(stdout);
    rc = 0;
    if (failed > 0)
        rc = mode_complain(mode, "%" PRIu64 " objects could not be deleted, and their list '%s' stays: %s", failed, list->path,
                           result.first_error[0] != '\0' ? result.first_error : "given up");
    else if (removed == 0 && source.gone > 0) /* in another store they may all be there */
        rc = mode_complain(mode,
                           "none of them is in this store, and their list '%s' stays: name their store with -master, or delete "
                           "the list",
                           list->path);
    else if (object_list_unlink(list) != 0)
        rc = mode_complain(mode, "cannot take list '%s' away", list->path);
    load_result_release(&result);
    return rc;
}
