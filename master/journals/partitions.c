/* Finds the partitions of a service among the registers. */
#include "master/journals/partitions.h"

#include <string.h>

#include "master/base/registers.h"
#include "master/journals/journals.h"
#include "net/health/findings.h"
#include "net/text/ascii.h"

const char *partition_prefix(enum journal_kind kind)
{
    return kind == JOURNAL_KIND_FS ? "fs/" : "s3/";
}

static bool is_partition(const struct journal_register *reg, enum journal_kind kind, uint64_t *index)
{
    const char *prefix = partition_prefix(kind);
    size_t n = strlen(prefix);

    return reg->kind == kind && strncmp(reg->name, prefix, n) == 0 && bytes_u64(bytes_str(reg->name + n), index) &&
           *index < S3_PARTITIONS_LISTED_MAX;
}

bool partition_status_next(const struct journals *journals, enum journal_kind kind, uint32_t *cursor, struct partition_status *out)
{
    const struct fsm_journals *j = registers_of(journals->raft);
    uint64_t index = 0;

    while (*cursor < j->count && !is_partition(&j->all[*cursor].reg, kind, &index))
        ++*cursor;
    if (*cursor == j->count)
        return false;
    registry_view(journals, &j->all[(*cursor)++].reg, &out->view);
    out->index = (uint32_t)index;
    out->is_held = out->view.reg.holder != 0 && (out->view.lease_left_ms != 0 || !master_leads(journals->self));
    out->is_waiting = out->view.report.waiting_ms >= JOURNAL_WAIT_SHOWN_MS;
    return true;
}
