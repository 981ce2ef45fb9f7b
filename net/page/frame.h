/* The web page that master and volume server share: health, capacity, servers or directories, charts and volumes.  It is one
 * document that loads nothing else.  Its script (page.js) only refreshes it.  Any thread. */
#ifndef DFS_NET_PAGE_FRAME_H
#define DFS_NET_PAGE_FRAME_H

#include "net/page/table.h"
#include "net/page/timeline.h"

#define FRAME_TYPE "text/html; charset=utf-8"

struct frame {
    const char *role, *server; /* "master", "host:port" */
    uint64_t start_s, now_s;   /* wall clock */
    const struct view *view;
    const struct findings *findings;
    const char *caveat; /* what the findings do not cover; or NULL */
    bool has_sole_replicas; /* the heading then does not say that all is well */
    struct timeline *timeline;
    uint32_t hidden_charts; /* as for charts_write() */
    struct table *contents; /* what users have made; a zeroed table is left out */
    size_t content_count;
    struct table *locations, *volumes;
    struct table *disks;          /* or NULL */
    struct table *collections;    /* or NULL */
    const char *const *documents; /* paths of its JSON documents, ending with NULL */
};

/* Together they append the page.  Between them the caller may add sections of its own. */
void frame_begin(const struct frame *f, struct text_buffer *out);
void frame_end(const struct frame *f, struct text_buffer *out);

/* With this query, the address of a page shows the page of symptoms instead. */
#define FRAME_SYMPTOMS_QUERY "symptoms"
/* Writes that whole page. */
void frame_write_symptoms(struct text_buffer *out);

#endif
