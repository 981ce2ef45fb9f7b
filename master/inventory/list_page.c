/* Reads the parameters that all lists share, and writes the frame of a page. */
#include "master/inventory/list_page.h"

#include <stdarg.h>
#include <stdio.h>

#include "master/inventory/inventory.h"
#include "master/lookup/lookup.h"
#include "master/repair/planner.h"

void list_page_fail(struct list_page *p, int status, const char *fmt, ...)
{
    va_list ap;

    if (p->status != 0)
        return;
    p->status = status;
    va_start(ap, fmt);
    vsnprintf(p->error, sizeof p->error, fmt, ap);
    va_end(ap);
}

/* ---- parameters ---- */

struct bytes list_page_next_item(struct bytes *list)
{
    const char *comma = memchr(list->p, ',', list->n);
    struct bytes item = comma != NULL ? bytes_of(list->p, (size_t)(comma - list->p)) : *list;

    *list = comma != NULL ? bytes_of(comma + 1, list->n - item.n - 1) : BYTES_NONE;
    return item;
}

static void reject_state(struct list_page *p, struct bytes word)
{
    char names[LIST_ERROR_MAX] = "";
    size_t n = 0;

    for (const char *const *name = p->kind->states; *name != NULL && n < sizeof names; name++)
        n += (size_t)snprintf(names + n, sizeof names - n, "%s%s", n > 0 ? ", " : "", *name);
    list_page_fail(p, 400, "'%.*s' is not a state; the states are %s", BYTES_SHOWN(word, 100), names);
}

static void read_states(struct list_page *p)
{
    struct bytes rest = http_params_get(p->params, "state");

    p->states = rest.n == 0 ? UINT32_MAX : 0;
    while (rest.n > 0) {
        struct bytes word = list_page_next_item(&rest);
        unsigned state = 0;

        while (p->kind->states[state] != NULL && !bytes_eq(word, bytes_str(p->kind->states[state])))
            state++;
        if (p->kind->states[state] == NULL)
            reject_state(p, word);
        p->states |= STATE_BIT(state);
    }
}

static bool has_server(const struct topology *t, struct placement_filter f)
{
    TOPOLOGY_FOREACH_NODE(n, t)
        if (placement_filter_match(&f, n))
            return true;
    return false;
}

/* A server that went down before this master started is known only to the planner. */
static bool knows_node(struct inventory *inventory, struct bytes name)
{
    return topology_find_node(inventory->topology, name) != NULL ||
           repair_nodes_find(&inventory->repair->repair_nodes, name.p) != NULL;
}

/* A mistyped name must not look like an empty list. */
static void check_names(struct list_page *p)
{
    const struct placement_filter *f = &p->where;

    if (f->data_center.n != 0 && !has_server(p->inventory->topology, (struct placement_filter){.data_center = f->data_center}))
        list_page_fail(p, 404, "no volume server is in data center '%.*s'", BYTES_SHOWN(f->data_center, 100));
    if (f->rack.n != 0 && !has_server(p->inventory->topology, (struct placement_filter){.rack = f->rack}))
        list_page_fail(p, 404, "no volume server is in rack '%.*s'", BYTES_SHOWN(f->rack, 100));
    if (f->data_node.n != 0 && !knows_node(p->inventory, f->data_node))
        list_page_fail(p, 404, "no volume server is named '%.*s'; `dfs node ls` lists them", BYTES_SHOWN(f->data_node, 100));
}

void list_page_begin(struct list_page *p)
{
    struct bytes disk = http_params_get(p->params, "disk");
    struct bytes node = http_params_get(p->params, "node");
    uint64_t limit = 0;

    jsonw_init(&p->w, http_params_get(p->params, "pretty").n != 0);
    jsonw_object(&p->w);
    jsonw_put_array(&p->w, p->kind->array);
    p->where = (struct placement_filter){.data_center = http_params_get(p->params, "dataCenter"),
                                         .rack = http_params_get(p->params, "rack"),
                                         .data_node = topology_resolve_name(p->inventory->topology, node, p->node)};
    if (http_params_get(p->params, "after").n == 0)
        check_names(p);
    read_states(p);
    p->disk_type = DISK_TYPE_ANY;
    if (bytes_eq(disk, BYTES_LIT(DISK_TYPE_JOURNAL_NAME)))
        p->disk_type = DISK_TYPE_JOURNAL;
    else if (disk.n != 0 && !disk_types_find(&p->inventory->topology->disk_types, disk, &p->disk_type))
        list_page_fail(p, 404, "no volume server has a disk of type '%.*s'", BYTES_SHOWN(disk, 100));
    if (http_params_u64(p->params, "limit", LIST_PAGE_ENTRIES, &limit) != 0 || limit == 0)
        list_page_fail(p, 400, "limit must be a number above 0");
    p->limit = (uint32_t)min_u64(limit, LIST_PAGE_ENTRIES);
    if (p->status == 0)
        p->kind->begin(p);
}

void list_page_release(struct list_page *p)
{
    if (p->kind->release != NULL)
        p->kind->release(p);
    jsonw_release(&p->w);
}

bool list_page_wants_server(const struct list_page *p, const char *url, const struct data_node *n)
{
    const struct placement_filter *f = &p->where;

    if (n != NULL)
        return placement_filter_match(f, n);
    return f->data_center.n == 0 && f->rack.n == 0 && (f->data_node.n == 0 || bytes_eq(f->data_node, bytes_str(url)));
}

/* ---- the document ---- */

bool list_page_is_full(const struct list_page *p)
{
    return p->count >= p->limit || p->w.n >= LIST_PAGE_BYTES;
}

void list_page_add(struct list_page *p)
{
    p->count++;
    jsonw_object(&p->w);
}

void list_page_put_states(struct list_page *p, uint32_t states)
{
    jsonw_put_str(&p->w, "State", p->kind->states[__builtin_ctz(states)]);
    jsonw_put_array(&p->w, "Conditions");
    for (states &= states - 1; states != 0; states &= states - 1)
        jsonw_string(&p->w, bytes_str(p->kind->states[__builtin_ctz(states)]));
    jsonw_array_end(&p->w);
}

static const char *why_incomplete(const struct list_page *p)
{
    const struct inventory *inventory = p->inventory;

    if (!master_leads(inventory->self))
        return "no leader has responded, so the list shows only what one master knows";
    if (lookup_may_miss(inventory->lookups) || !planner_ready(inventory->repair))
        return "the leader or a volume server has just started, so the list may be incomplete";
    if (p->kind->is_of_volumes && lookup_lacks_directory(inventory->lookups))
        return "a volume server is down or lacks a data directory, and the volumes there are missing from the list";
    return NULL;
}

void list_page_end(struct list_page *p)
{
    const char *warning = why_incomplete(p);

    jsonw_array_end(&p->w);
    if (p->next[0] != '\0')
        jsonw_put_str(&p->w, "Next", p->next);
    if (!master_leads(p->inventory->self))
        jsonw_put_bool(&p->w, "Local", true);
    if (warning != NULL)
        jsonw_put_str(&p->w, "Warning", warning);
    jsonw_object_end(&p->w);
}
