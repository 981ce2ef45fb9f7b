/* The table of the other gateways, which the heartbeats fill (placement.c), and which of them the leader has excluded. */
#include <stdio.h>

#include "gateway/map/partitions/state.h"

#include "gateway/map/relays/relays.h"
#include "needle/array.h"

#define MEMBERS_MAX 1024u

struct known_member *members_find_known(const struct placement *s, uint64_t id)
{
    for (uint32_t i = 0; i < s->member_count; i++)
        if (s->members[i].member.id == id)
            return &s->members[i];
    return NULL;
}

const struct member *members_find(const struct partitions *p, uint64_t id)
{
    const struct known_member *known = members_find_known(&p->placement, id);

    return known != NULL ? &known->member : NULL;
}

void members_record(struct partitions *p, const struct member *m, struct member_report report, struct gateway_site site)
{
    struct placement *s = &p->placement;
    struct known_member *known = members_find_known(s, m->id);

    if (m->id == p->options.client->holder)
        return;
    if (known == NULL) {
        if (s->member_count == MEMBERS_MAX || !ARRAY_RESERVE(s->members, s->member_cap, s->member_count + 1))
            return;
        known = &s->members[s->member_count++];
    }
    *known = (struct known_member){.member = *m, .site = site, .heard_ms = loop_now_ms(p->loop), .report = report};
}

void members_expire(struct partitions *p)
{
    struct placement *s = &p->placement;

    for (uint32_t i = s->member_count; i-- > 0;)
        if (loop_now_ms(p->loop) >= s->members[i].heard_ms + MEMBER_EXPIRY_MS)
            s->members[i] = s->members[--s->member_count];
}

static void append_if_fitting(char list[REPORTED_GATEWAYS_MAX], const char *address)
{
    size_t n = strlen(list);

    if (n + 1 + strlen(address) < REPORTED_GATEWAYS_MAX)
        snprintf(list + n, REPORTED_GATEWAYS_MAX - n, "%s%s", n != 0 ? "," : "", address);
}

void members_report_releases(const struct partitions *p, struct partition_report *out)
{
    const struct placement *s = &p->placement;

    for (const struct known_member *k = s->members; k < s->members + s->member_count; k++)
        if (k->report.release == MEMBER_TOO_OLD)
            append_if_fitting(out->too_old_gateways, k->member.address);
}

bool partitions_gateway_at(const struct partitions *p, uint32_t position, struct known_gateway *out)
{
    const struct placement *s = &p->placement;
    const struct journal_client *own = p->options.client;

    if (position > s->member_count)
        return false;
    if (position == 0) {
        *out = (struct known_gateway){.id = own->holder, .address = own->address, .site = s->site.name};
        return true;
    }
    const struct known_member *k = &s->members[position - 1];

    *out = (struct known_gateway){.id = k->member.id, .address = k->member.address, .site = k->site.name};
    return true;
}

bool members_is_excluded(const struct partitions *p, const char *address)
{
    for (const char *entry = p->exclusion.gateways; *entry != '\0';) {
        size_t length = strcspn(entry, ",");

        if (bytes_eq(bytes_of(entry, length), bytes_str(address)))
            return true;
        entry += length + (entry[length] == ',');
    }
    return false;
}
