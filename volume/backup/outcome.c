#include "volume/backup/outcome.h"

#include "net/text/json_print.h"

void outcome_print_backup(const struct backup_outcome *o)
{
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_u64(&w, "time", o->time_s);
    jsonw_put_u64(&w, "volumes", o->volumes);
    jsonw_put_u64(&w, "bytes", o->bytes);
    jsonw_put_u64(&w, "fetchedBytes", o->fetched_bytes);
    jsonw_put_bool(&w, "complete", o->is_complete);
    jsonw_object_end(&w);
    json_print(&w);
}

void outcome_print_restore(const struct backup_dir *backup, uint64_t volumes)
{
    uint64_t time_s = backup->point.number != 0 ? backup->point.time_s : backup->info.complete_s;
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    if (time_s != 0)
        jsonw_put_u64(&w, "time", time_s);
    jsonw_put_u64(&w, "volumes", volumes);
    jsonw_object_end(&w);
    json_print(&w);
}
