/* A server's own history: its rates and latencies over the last hour and the last week.  It has a fixed size and is kept in
 * memory, so a restart clears it. */
#ifndef DFS_NET_PAGE_TIMELINE_H
#define DFS_NET_PAGE_TIMELINE_H

#include "net/metrics.h"
#include "net/sys/loop.h"

#define TIMELINE_CHARTS_MAX 15u
#define TIMELINE_POINTS_MAX 168u
#define CHART_LINES 2u

enum timeline_span { TIMELINE_HOUR, TIMELINE_WEEK, TIMELINE_SPANS };
enum chart_unit { CHART_PER_SECOND, CHART_BYTES_PER_SECOND, CHART_SECONDS };

/* What a chart is made from, as counted since the start. */
struct chart_reading {
    uint64_t count[CHART_LINES];
    struct histogram_snapshot times; /* used instead for CHART_SECONDS, whose lines are the mean and the 99th percentile */
};

struct timeline_spec {
    /* Adds to the zeroed reading of each chart, on the timeline's loop. */
    void (*read)(void *arg, struct chart_reading *out);
    struct chart {
        const char *title; /* NULL after the last */
        enum chart_unit unit;
        const char *lines[CHART_LINES]; /* the names of the counts */
    } charts[TIMELINE_CHARTS_MAX + 1];
};

/* One span, the oldest point first.  NAN: the server did not run then, or there was nothing to time. */
struct timeline_points {
    const struct chart *charts;
    uint32_t count, step_s;
    float value[TIMELINE_CHARTS_MAX][CHART_LINES][TIMELINE_POINTS_MAX];
};

struct timeline;

/* Takes a reading every few seconds from now on.  Call both on that loop, or while it does not run; spec is borrowed.
 * DFS_ENOMEM. */
int timeline_new(struct loop *loop, const struct timeline_spec *spec, void *arg, struct timeline **out);
void timeline_free(struct timeline *t);
/* The span that ends at now_s, wall clock.  Any thread. */
void timeline_get(struct timeline *t, enum timeline_span span, uint64_t now_s, struct timeline_points *out);

#endif
