/* Compares each put with the latest one that its sender or its receiver has had with a third server. */
#include "master/sets/slow_servers.h"

#include <stddef.h>

#define COMPARABLE_MS 15000u /* an older put may have met another load */

static const uint32_t *comparable_ms(const struct put_history *h, const struct server_speed *suspect, uint64_t now_ms)
{
    const struct timed_put *put = h->latest[0].peer != suspect ? &h->latest[0] : &h->latest[1];

    return put->peer != NULL && now_ms < put->noted_ms + COMPARABLE_MS ? &put->took_ms : NULL;
}

static void remember(struct put_history *h, struct timed_put put)
{
    if (h->latest[0].peer != put.peer)
        h->latest[1] = h->latest[0];
    h->latest[0] = put;
}

void server_speed_note(struct server_speed *sender, struct server_speed *receiver, uint32_t took_ms, uint64_t now_ms)
{
    peer_speed_note_beside(&receiver->received.speed, &slow_among_servers, took_ms, comparable_ms(&sender->sent, receiver, now_ms),
                           now_ms);
    peer_speed_note_beside(&sender->sent.speed, &slow_among_servers, took_ms, comparable_ms(&receiver->received, sender, now_ms),
                           now_ms);
    remember(&sender->sent, (struct timed_put){receiver, now_ms, took_ms});
    remember(&receiver->received, (struct timed_put){sender, now_ms, took_ms});
}

bool server_speed_is_slow(const struct server_speed *s, uint64_t now_ms)
{
    return peer_speed_is_slow(&s->sent.speed, &slow_among_servers, NULL, 0, now_ms) ||
           peer_speed_is_slow(&s->received.speed, &slow_among_servers, NULL, 0, now_ms);
}

bool server_speed_is_avoided(const struct server_speed *s, uint64_t now_ms)
{
    return peer_speed_is_avoided(&s->sent.speed, &slow_among_servers, NULL, 0, now_ms) ||
           peer_speed_is_avoided(&s->received.speed, &slow_among_servers, NULL, 0, now_ms);
}
