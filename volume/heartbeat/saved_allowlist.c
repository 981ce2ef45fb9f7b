/* Reads and writes the file dfs.allowlist, and follows the leader's responses. */
#include "volume/heartbeat/saved_allowlist.h"

#include <stdio.h>

#include "needle/crc.h"
#include "net/auth/allowlist.h"
#include "net/health/findings.h"
#include "net/keyring.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define CRC_LINE_BYTES 9u
#define FILE_BYTES_MAX (2 * ALLOWLIST_BYTES_MAX + 64)

/* What the copies say. */
struct reading {
    const char *cluster_id;
    struct text_buffer list, members;
    uint32_t copies, valid;
    bool differ;
};

static bool has_checksum(struct bytes contents)
{
    char line[CRC_LINE_BYTES + 1];

    if (contents.n < CRC_LINE_BYTES)
        return false;
    snprintf(line, sizeof line, "%08x\n", crc32c(0, contents.p, contents.n - CRC_LINE_BYTES));
    return memcmp(line, contents.p + contents.n - CRC_LINE_BYTES, CRC_LINE_BYTES) == 0;
}

static void take_copy(void *arg, struct bytes contents)
{
    struct reading *r = arg;
    struct bytes id, list, members;

    r->copies++;
    if (!has_checksum(contents) || !bytes_split(&contents, '\n', &id) || !bytes_split(&contents, '\n', &list) ||
        !bytes_split(&contents, '\n', &members) || !bytes_eq(id, bytes_str(r->cluster_id)))
        return;
    if (r->valid++ == 0) {
        text_append(&r->list, list);
        text_append(&r->members, members);
    }
    r->differ |= r->list.failed || !bytes_eq(list, bytes_of(r->list.data, r->list.len));
}

/* Only a server that shows no sign of a master of dfs is open, as SeaweedFS's masters expect. */
void saved_allowlist_load(struct saved_allowlist *s, const char *cluster_id)
{
    struct reading r = {.cluster_id = cluster_id};

    directory_file_read(&s->file, FILE_BYTES_MAX, take_copy, &r);
    if (r.valid > 0 && !r.differ && allowlist_inherit(ALLOWLIST_OF_VOLUME, bytes_of(r.list.data, r.list.len)) == 0)
        (void)allowlist_set_members(ALLOWLIST_OF_VOLUME, bytes_of(r.members.data, r.members.len));
    else if (r.copies == 0 && cluster_id[0] == '\0' && !keyring_is_generated())
        allowlist_do_without(ALLOWLIST_OF_VOLUME, ALLOWLIST_UNHEARD);
    else if ((r.copies > 0 || cluster_id[0] != '\0') && allowlist_source(ALLOWLIST_OF_VOLUME) == ALLOWLIST_AWAITED)
        log_info("no usable " SAVED_ALLOWLIST_NAME " was found, so only loopback passes the allowlist until a leader has sent it");
    text_release(&r.list);
    text_release(&r.members);
}

void saved_allowlist_take(struct saved_allowlist *s, const MasterPb__HeartbeatResponse *r, bool is_from_leader)
{
    enum allowlist_source source = allowlist_inherited_source(ALLOWLIST_OF_VOLUME);

    if (!is_from_leader) {
        if (source == ALLOWLIST_UNHEARD)
            allowlist_do_without(ALLOWLIST_OF_VOLUME, ALLOWLIST_AWAITED);
    } else if (!r->shares_allowlist) {
        if (source == ALLOWLIST_UNHEARD || source == ALLOWLIST_AWAITED)
            allowlist_do_without(ALLOWLIST_OF_VOLUME, ALLOWLIST_UNTOLD);
    } else if (allowlist_set_members(ALLOWLIST_OF_VOLUME, bytes_str(r->member_addresses)) == 0 &&
               allowlist_inherit(ALLOWLIST_OF_VOLUME, bytes_str(r->allowlist)) == 0) {
        s->is_told = true;
        s->leader_has_none = r->allowlist[0] == '\0';
    } else {
        log_error("cannot use the allowlist that the leader has sent, so the previous one stays");
    }
}

void saved_allowlist_store(struct saved_allowlist *s, const char *cluster_id)
{
    struct text_buffer text = {0};

    if (!s->is_told || cluster_id[0] == '\0')
        return;
    text_printf(&text, "%s\n", cluster_id);
    allowlist_write(ALLOWLIST_OF_VOLUME, ALLOWLIST_PART_CLUSTER, &text);
    text_printf(&text, "\n");
    allowlist_write(ALLOWLIST_OF_VOLUME, ALLOWLIST_PART_MEMBERS, &text);
    text_printf(&text, "\n");
    text_printf(&text, "%08x\n", crc32c(0, text.data, text.len));
    directory_file_update(&s->file, text);
}

void saved_allowlist_check(const struct saved_allowlist *s, const char *server, struct findings *out)
{
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, server);
    struct text_buffer own = {0}, inherited = {0};

    allowlist_write(ALLOWLIST_OF_VOLUME, ALLOWLIST_PART_OWN, &own);
    allowlist_write(ALLOWLIST_OF_VOLUME, ALLOWLIST_PART_CLUSTER, &inherited);
    if (s->is_told && own.len != 0 && strcmp(own.data, inherited.data ?: ALLOWLIST_PRIVATE) != 0) {
        finding_say(f.what, "The volume server %s has an allowlist of its own, which is not the cluster's.", server);
        finding_say(f.advice, "Unless that is meant, give it the same whiteList as the masters, or none.");
    } else if (s->leader_has_none && own.len == 0 && inherited.len != 0) {
        f.severity = SEVERITY_AT_RISK;
        finding_say(f.what, "The masters have lost the cluster's allowlist and admit the private networks, but %s has kept it.",
                    server);
        finding_say(f.advice,
                    "Set whiteList on the masters again. The second line of " SAVED_ALLOWLIST_NAME " there has the list.");
    }
    if (f.what[0] != '\0')
        findings_add(out, &f);
    text_release(&own);
    text_release(&inherited);
}
