/* One page of a list while it is being built, and the parameters that all lists share.  Internal to master/inventory. */
#ifndef DFS_MASTER_INVENTORY_LIST_PAGE_H
#define DFS_MASTER_INVENTORY_LIST_PAGE_H

#include "master/inventory/node_state.h"
#include "master/topology/placement_filter.h"
#include "net/http/http_util.h"
#include "net/text/jsonw.h"

#define LIST_PAGE_ENTRIES 1000u
/* No entry is begun beyond this size. */
#define LIST_PAGE_BYTES (128u << 10)
#define LIST_ERROR_MAX  512u

struct list_page {
    struct inventory *inventory;
    const struct list_kind *kind;
    const struct http_params *params;
    struct placement_filter where; /* the parameters dataCenter, rack and node */
    char node[ADDR_TEXT_MAX];      /* holds where.data_node if the parameter had to be completed */
    uint8_t disk_type;             /* the parameter disk; DISK_TYPE_ANY without it */
    uint32_t states;               /* the parameter state, as bits that index kind->states; all bits without it */
    uint32_t limit, count;         /* of entries */
    struct jsonw w;                /* the array of entries is open */
    char next[ADDR_TEXT_MAX];      /* the parameter `after` for the next page; "" if this page is the last */
    int status;                    /* with `error`: the request has failed; 0 = it has not */
    char error[LIST_ERROR_MAX];
    void *walk;                    /* kind->walk_bytes of zeroed memory */
};

struct list_kind {
    const char *array; /* the JSON field of the entries */
    /* The names of the states, and a NULL.  An entry has exactly one of the first few as its "State", and any of the others as its
     * "Conditions". */
    const char *const *states;
    bool is_of_volumes; /* it is built from the volumes, so it is incomplete while some of them are not known */
    size_t walk_bytes;
    /* Reads the parameters that only this list has.  This and step() may call list_page_fail(). */
    void (*begin)(struct list_page *p);
    /* Does a few microseconds of work.  Returns true when the page is complete.  Anything may change between two calls. */
    bool (*step)(struct list_page *p);
    /* Frees what the walk holds, even if begin() has failed or was not called; may be NULL. */
    void (*release)(struct list_page *p);
};

/* Reads the shared parameters and calls kind->begin().  The caller has set inventory, kind, params and walk, and zeroed the rest.
 */
void list_page_begin(struct list_page *p);
/* Closes the document. */
void list_page_end(struct list_page *p);
void list_page_release(struct list_page *p);

/* Returns the first item of a list with commas, which must not be empty, and removes it from the list. */
struct bytes list_page_next_item(struct bytes *list);
/* Makes the request fail with that HTTP status, unless it has failed already. */
void list_page_fail(struct list_page *p, int status, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Whether the server at that address passes p->where.  n is NULL if it has never registered with this master. */
bool list_page_wants_server(const struct list_page *p, const char *url, const struct data_node *n);
/* Whether the page has reached its limit of entries or of bytes. */
bool list_page_is_full(const struct list_page *p);
/* Opens the JSON object of an entry, which the caller closes. */
void list_page_add(struct list_page *p);
/* Writes "State", which is the lowest of the bits, and "Conditions". */
void list_page_put_states(struct list_page *p, uint32_t states);

#endif
