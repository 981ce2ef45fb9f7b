/* Keeps the list of NBD gateways, and searches it. */
#include "master/journals/gateways.h"

#include <stdio.h>

#include "needle/array.h"
#include "needle/err.h"
#include "net/cluster/attachment.h"

#define GATEWAYS_MAX 4096u
#define SILENT_MS    (3 * GATEWAY_ANNOUNCE_MS)
#define NAMES_SHOWN  3u

bool listed_gateway_is_running(const struct listed_gateway *g, uint64_t now_ms)
{
    return now_ms < g->seen_ms + SILENT_MS;
}

bool gateway_list_add(struct gateway_list *l, const struct journal_message *announcement, uint64_t now_ms)
{
    const struct gateway_name *gateway = &announcement->gateway;
    struct listed_gateway row = {.name = *gateway, .seen_ms = now_ms};
    bool is_new = true;

    for (uint32_t i = l->count; i-- > 0;) {
        bool is_running = listed_gateway_is_running(&l->v[i], now_ms);
        bool is_same = l->v[i].name.id == gateway->id && strcmp(l->v[i].name.text, gateway->text) == 0;

        is_new &= !is_running || !is_same;
        if (!is_running || is_same)
            l->v[i] = l->v[--l->count];
    }
    memcpy(row.release, announcement->report.release, sizeof row.release);
    memcpy(row.address, announcement->reg.address, sizeof row.address);
    if (l->count < GATEWAYS_MAX && ARRAY_RESERVE(l->v, l->cap, l->count + 1))
        l->v[l->count++] = row;
    return is_new;
}

static void append_addresses(const struct gateway_list *l, bool of_loopback, uint64_t now_ms, char out[REGISTER_GATEWAYS_MAX])
{
    for (const struct listed_gateway *g = l->v; g < l->v + l->count; g++) {
        size_t n = strlen(out);
        struct addr a;

        if (listed_gateway_is_running(g, now_ms) && addr_parse(bytes_str(g->address), &a) == 0 &&
            addr_text_is_loopback(a.host) == of_loopback && n + 1 + strlen(g->address) < REGISTER_GATEWAYS_MAX)
            snprintf(out + n, REGISTER_GATEWAYS_MAX - n, "%s%s", n != 0 ? "," : "", g->address);
    }
}

void gateway_list_addresses(const struct gateway_list *l, uint64_t now_ms, char out[REGISTER_GATEWAYS_MAX])
{
    out[0] = '\0';
    append_addresses(l, false, now_ms, out);
    if (out[0] == '\0')
        append_addresses(l, true, now_ms, out);
}

/* Appends the first few names that match the text, or the first few of all if it is NULL. */
static void append_names(const struct gateway_list *l, const char *text, uint64_t now_ms, char error[REGISTER_ERROR_MAX])
{
    uint32_t shown = 0;

    for (const struct listed_gateway *g = l->v; g < l->v + l->count && shown < NAMES_SHOWN; g++) {
        size_t n = strlen(error);

        if (listed_gateway_is_running(g, now_ms) && (text == NULL || gateway_name_matches(&g->name, text)))
            snprintf(error + n, REGISTER_ERROR_MAX - n, "%s'%s'", shown++ == 0 ? "; the names include " : ", ", g->name.text);
    }
}

int gateway_list_find(const struct gateway_list *l, const char *text, const struct attachment *attachment, uint64_t now_ms,
                      struct gateway_name *out, char error[REGISTER_ERROR_MAX])
{
    const struct gateway_name *found = NULL, *attached = NULL;
    uint32_t count = 0;

    for (uint32_t i = 0; i < l->count; i++) {
        const struct gateway_name *g = &l->v[i].name;

        if (!listed_gateway_is_running(&l->v[i], now_ms) || !gateway_name_matches(g, text))
            continue;
        if (attachment_role(attachment, g) == ROLE_ATTACHED) {
            attached = g;
        } else {
            found = g;
            count++;
        }
    }
    if (count == 1 || (count == 0 && attached != NULL)) {
        *out = found != NULL ? *found : *attached;
        return 0;
    }
    snprintf(error, REGISTER_ERROR_MAX, "%s running gateway matches '%s'", count == 0 ? "no" : "more than one", text);
    append_names(l, count == 0 ? NULL : text, now_ms, error);
    return DFS_EINVAL;
}

const struct gateway_name *gateway_list_all_fenced(const struct gateway_list *l, const struct attachment *attachment,
                                                   uint64_t now_ms)
{
    const struct gateway_name *fenced = NULL;

    for (uint32_t i = 0; i < l->count; i++) {
        if (!listed_gateway_is_running(&l->v[i], now_ms))
            continue;
        if (attachment_find_fence(attachment, &l->v[i].name) == NULL)
            return NULL;
        fenced = &l->v[i].name;
    }
    return fenced;
}
