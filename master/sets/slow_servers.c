/* Compares each put with the latest one that its sender or its receiver has had with a third server. */
#include "master/sets/slow_servers.h"

#include <stddef.h>

#include "net/load/peer_speed.h"

#define SLOW_PUTS_MIN 4u
#define COMPARABLE_MS 15000u /* an older put may have met another load */

static const struct timed_put *find_comparable(const struct put_history *h, const struct server_speed *suspect, uint64_t now_ms)
{
    const struct timed_put *put = h->latest[0].peer != suspect ? &h->latest[0] : &h->latest[1];

    return put->peer != NULL && now_ms < put->noted_ms + COMPARABLE_MS ? put : NULL;
}

static void judge(struct put_history *h, const struct timed_put *other, uint32_t took_ms, uint64_t now_ms)
{
    bool is_quick = !slow_rule_applies(&slow_among_equals, took_ms, other != NULL ? other->took_ms : 0);

    if (is_quick || now_ms >= h->last_slow_ms + SLOW_FORGET_MS)
        h->slow_puts = 0;
    if (is_quick || other == NULL)
        return;
    if (h->slow_puts == 0)
        h->first_slow_ms = now_ms;
    h->slow_puts++;
    h->last_slow_ms = now_ms;
}

static void remember(struct put_history *h, struct timed_put put)
{
    if (h->latest[0].peer != put.peer)
        h->latest[1] = h->latest[0];
    h->latest[0] = put;
}

void server_speed_note(struct server_speed *sender, struct server_speed *receiver, uint32_t took_ms, uint64_t now_ms)
{
    judge(&receiver->received, find_comparable(&sender->sent, receiver, now_ms), took_ms, now_ms);
    judge(&sender->sent, find_comparable(&receiver->received, sender, now_ms), took_ms, now_ms);
    remember(&sender->sent, (struct timed_put){receiver, now_ms, took_ms});
    remember(&receiver->received, (struct timed_put){sender, now_ms, took_ms});
}

static bool was_slow_within(const struct put_history *h, uint64_t period_ms, uint64_t now_ms)
{
    bool is_confirmed = h->slow_puts >= SLOW_PUTS_MIN && h->last_slow_ms >= h->first_slow_ms + SLOW_CONFIRM_MS;

    return is_confirmed && now_ms < h->last_slow_ms + period_ms;
}

bool server_speed_is_slow(const struct server_speed *s, uint64_t now_ms)
{
    return was_slow_within(&s->sent, SLOW_FORGET_MS, now_ms) || was_slow_within(&s->received, SLOW_FORGET_MS, now_ms);
}

bool server_speed_is_avoided(const struct server_speed *s, uint64_t now_ms)
{
    return was_slow_within(&s->sent, SLOW_AVOID_MS, now_ms) || was_slow_within(&s->received, SLOW_AVOID_MS, now_ms);
}
