/* The sites of the gateways, and which of them should hold a partition: the one that the operator prefers, or else its home. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>
#include <string.h>

/* The table begins with an id of 0, which no member has, and with the length of its rows. */
enum { TABLE_AT_LENGTH = 8, TABLE_HEAD_BYTES = 12 };
enum { SITE_AT_PREFERRED, SITE_AT_LENGTH, SITE_HEAD_BYTES };
#define ID_BYTES 8u

static struct bytes after(struct bytes in, size_t n)
{
    return bytes_of(in.p + n, in.n - n);
}

static void preferred_name(const struct partitions *p, char out[LABEL_MAX + 1])
{
    label_text(bytes_str(p->options.holder_site != NULL ? p->options.holder_site : ""), out, LABEL_MAX + 1);
}

/* Each gateway speaks only for itself, so gateways with different options cannot pass a partition back and forth. */
void sites_init(struct partitions *p)
{
    struct gateway_site *own = &p->placement.site;
    char preferred[LABEL_MAX + 1];

    preferred_name(p, preferred);
    snprintf(own->name, sizeof own->name, "%s", site_name());
    own->is_preferred = site_is_near(preferred);
}

/* ---- in heartbeats ---- */

void gateway_site_encode(const struct gateway_site *site, struct text_buffer *out)
{
    uint8_t head[SITE_HEAD_BYTES] = {[SITE_AT_PREFERRED] = site->is_preferred, [SITE_AT_LENGTH] = (uint8_t)strlen(site->name)};

    text_append(out, bytes_of(head, sizeof head));
    text_append(out, bytes_str(site->name));
}

struct gateway_site gateway_site_decode(struct bytes *in)
{
    struct gateway_site site = {0};

    if (in->n < SITE_HEAD_BYTES || (uint8_t)in->p[SITE_AT_LENGTH] > in->n - SITE_HEAD_BYTES) {
        *in = BYTES_NONE;
        return site;
    }
    struct bytes name = bytes_of(in->p + SITE_HEAD_BYTES, (uint8_t)in->p[SITE_AT_LENGTH]);

    site.is_preferred = in->p[SITE_AT_PREFERRED] != 0;
    label_text(name, site.name, sizeof site.name);
    *in = after(*in, SITE_HEAD_BYTES + name.n);
    return site;
}

static void encode_row(uint64_t id, const struct gateway_site *site, struct text_buffer *out)
{
    uint8_t field[ID_BYTES];

    if (site->name[0] == '\0')
        return;
    be64_put(field, id);
    text_append(out, bytes_of(field, sizeof field));
    gateway_site_encode(site, out);
}

void sites_encode_table(const struct partitions *p, struct text_buffer *out)
{
    const struct placement *s = &p->placement;
    uint8_t head[TABLE_HEAD_BYTES] = {0};

    text_append(out, bytes_of(head, sizeof head));
    encode_row(p->options.client->holder, &s->site, out);
    for (uint32_t i = 0; i < s->member_count; i++)
        encode_row(s->members[i].member.id, &s->members[i].site, out);
    if (!out->failed)
        be32_put(out->data + TABLE_AT_LENGTH, (uint32_t)(out->len - TABLE_HEAD_BYTES));
}

struct bytes sites_take_table(struct bytes *response)
{
    if (response->n < TABLE_HEAD_BYTES || be64_get(response->p) != 0)
        return BYTES_NONE;
    struct bytes rest = after(*response, TABLE_HEAD_BYTES);
    struct bytes rows = bytes_of(rest.p, min_u64(be32_get(response->p + TABLE_AT_LENGTH), rest.n));

    *response = after(rest, rows.n);
    return rows;
}

struct gateway_site sites_find(struct bytes rows, uint64_t id)
{
    while (rows.n >= ID_BYTES) {
        bool matches = be64_get(rows.p) == id;

        rows = after(rows, ID_BYTES);
        struct gateway_site site = gateway_site_decode(&rows);

        if (matches)
            return site;
    }
    return (struct gateway_site){0};
}

/* ---- who should hold a partition ---- */

bool site_rule_admits(struct site_rule rule, const struct gateway_site *site)
{
    if (rule.needs_preferred)
        return site->is_preferred;
    return rule.name == NULL || strcmp(rule.name, site->name) == 0;
}

static bool admits_a_gateway(const struct partitions *p, struct site_rule rule)
{
    const struct placement *s = &p->placement;

    for (uint32_t i = 0; i < s->member_count; i++)
        if (site_rule_admits(rule, &s->members[i].site) && !members_is_excluded(p, s->members[i].member.address))
            return true;
    return site_rule_admits(rule, &s->site);
}

static bool has_other_site(const struct placement *s)
{
    for (uint32_t i = 0; i < s->member_count; i++)
        if (s->members[i].site.name[0] != '\0' && strcmp(s->members[i].site.name, s->site.name) != 0)
            return true;
    return false;
}

/* Partition 0 serves all gateways, so it has no home. */
struct site_rule sites_rule_for(const struct partition *part)
{
    const struct placement *s = &part->set->placement;
    struct site_rule preferred = {.needs_preferred = true};
    struct site_rule at_home = {.name = part->home.site};

    if (admits_a_gateway(part->set, preferred))
        return preferred;
    if (part->index != 0 && part->home.site[0] != '\0' && has_other_site(s) && admits_a_gateway(part->set, at_home))
        return at_home;
    return (struct site_rule){0};
}

/* The next heartbeat plans the offer. */
void sites_count_calls(struct partition *part, struct bytes site, uint32_t calls)
{
    if (calls == 0 || part->index == 0 || part->tenure != TENURE_HELD || !has_other_site(&part->set->placement))
        return;
    if (partition_home_count(&part->home, site, calls, partition_now_ms(part)) && part->home.site[0] != '\0')
        log_info("most calls to the partition '%s' now come from the data center '%s'", part->name, part->home.site);
}

/* ---- unknown sites ---- */

static bool knows_all_gateways(const struct partitions *p)
{
    return p->placement.sites_check_ms != 0 && loop_now_ms(p->loop) >= p->placement.sites_check_ms;
}

static void list_sites(const struct placement *s, char out[SITE_LIST_MAX])
{
    out[0] = '\0';
    site_list_add(out, s->site.name);
    for (uint32_t i = 0; i < s->member_count; i++)
        site_list_add(out, s->members[i].site.name);
}

/* A gateway whose site is not known may be in that one. */
static bool may_have_gateway(const struct placement *s, struct bytes site)
{
    for (uint32_t i = 0; i < s->member_count; i++)
        if (s->members[i].site.name[0] == '\0' || bytes_eq(site, bytes_str(s->members[i].site.name)))
            return true;
    return bytes_eq(site, bytes_str(s->site.name));
}

void sites_list_if_unknown(const struct partitions *p, struct bytes site, char out[SITE_LIST_MAX])
{
    out[0] = '\0';
    if (knows_all_gateways(p) && !may_have_gateway(&p->placement, site))
        list_sites(&p->placement, out);
}

/* An excluded one counts, because the option is not at fault then. */
static bool has_preferred_gateway(const struct placement *s)
{
    for (uint32_t i = 0; i < s->member_count; i++)
        if (s->members[i].site.is_preferred)
            return true;
    return s->site.is_preferred;
}

void sites_check_preference(struct partitions *p)
{
    struct placement *s = &p->placement;
    char preferred[LABEL_MAX + 1], known[SITE_LIST_MAX];

    preferred_name(p, preferred);
    if (preferred[0] == '\0' || !knows_all_gateways(p))
        return;
    bool is_in_vain = !has_preferred_gateway(s);

    if (is_in_vain && !s->has_warned_of_site) {
        list_sites(s, known);
        log_warning("-holderDataCenter has no effect, because no gateway with that option runs in the data center '%s'; known: %s",
                    preferred, known[0] != '\0' ? known : "none, because no gateway has -dataCenter");
    }
    s->has_warned_of_site = is_in_vain;
}
