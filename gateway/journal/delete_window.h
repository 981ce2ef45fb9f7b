/* Chooses how many deletes of garbage a journal has in flight.  Each id counts, also if it shares a request.
 *
 * Deletes that wait for a flush share it, so their rate grows with their number.  Deletes that wait for seeks, as on release 0.5.0
 * or without a version table, get no faster, and more of them would only delay the clients' reads.  So the window is what the
 * servers complete in DELETE_WINDOW_DELAY_MS.  Pure; the caller gives the time. */
#ifndef DFS_GATEWAY_JOURNAL_DELETE_WINDOW_H
#define DFS_GATEWAY_JOURNAL_DELETE_WINDOW_H

#include <stdint.h>

#include "needle/bytes.h"

#define DELETE_WINDOW_MIN      24u
#define DELETE_WINDOW_MAX      120u /* below the default of -clientConnections; the writes need connections too */
#define DELETE_WINDOW_DELAY_MS 80u
/* No more connections are taken for a rate above this. */
#define DELETES_ENOUGH_PER_S   8000u

struct delete_window {
    uint32_t size;
    uint32_t ended; /* deletes since since_ms */
    uint64_t since_ms;
};

/* Call it before each batch.  A zeroed window begins with the least size, and any other keeps what it has learned. */
static inline void delete_window_resume(struct delete_window *w, uint64_t now_ms)
{
    w->size = (uint32_t)max_u64(w->size, DELETE_WINDOW_MIN);
    w->ended = 0;
    w->since_ms = now_ms;
}

/* Counts a request that has deleted so many ids, at least one. */
static inline void delete_window_count(struct delete_window *w, uint32_t ids, uint64_t now_ms)
{
    uint64_t elapsed_ms = now_ms - w->since_ms;

    w->ended += ids;
    if (elapsed_ms < DELETE_WINDOW_DELAY_MS)
        return;
    uint64_t prompt = (uint64_t)w->ended * DELETE_WINDOW_DELAY_MS / elapsed_ms;
    uint64_t enough = (uint64_t)w->size * DELETES_ENOUGH_PER_S * elapsed_ms / 1000 / w->ended;

    w->size = (uint32_t)min_u64(max_u64(min_u64(prompt, enough), DELETE_WINDOW_MIN), DELETE_WINDOW_MAX);
    w->ended = 0;
    w->since_ms = now_ms;
}

#endif
