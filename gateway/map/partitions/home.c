/* Counts the calls of a partition by site, and decides when its home changes. */
#include "gateway/map/partitions/home.h"

#include <string.h>

/* A window lasts until it has both.  So a pause in the use neither ends a streak nor lengthens it. */
#define WINDOW_MS    3000u
#define WINDOW_CALLS 6u

#define FIRST_WINDOWS    2u   /* for a partition that has no home, and has not moved */
#define CHANGE_WINDOWS   7u   /* for another home, doubled for each move after the first */
#define MOVES_MAX        6u   /* so a change takes 11 minutes at most */
#define HOMELESS_WINDOWS 100u /* without a leader; then the partition may be anywhere again */
#define MOVES_FORGET_MS  3600000u

static void begin_window(struct partition_home *h, uint64_t now_ms)
{
    h->window_ms = now_ms;
    h->calls = h->leader_calls = h->candidate_margin = h->candidate_calls = 0;
}

static void vote(struct partition_home *h, const char *site, uint32_t calls)
{
    h->calls += calls;
    if (strcmp(site, h->leader) == 0)
        h->leader_calls += calls;
    if (strcmp(site, h->candidate) == 0) {
        h->candidate_margin += calls;
        h->candidate_calls += calls;
    } else if (calls <= h->candidate_margin) {
        h->candidate_margin -= calls;
    } else {
        memcpy(h->candidate, site, strlen(site) + 1);
        h->candidate_margin = calls - h->candidate_margin;
        h->candidate_calls = calls;
    }
}

static bool are_most(const struct partition_home *h, uint64_t calls)
{
    return 4 * calls >= 3 * h->calls;
}

static void judge_window(struct partition_home *h)
{
    const char *leader = "";

    if (are_most(h, h->leader_calls))
        leader = h->leader;
    else if (are_most(h, h->candidate_calls))
        leader = h->candidate;
    if (strcmp(leader, h->leader) != 0) {
        memcpy(h->leader, leader, strlen(leader) + 1);
        h->streak = 0;
    }
    if (h->streak < UINT32_MAX)
        h->streak++;
}

static uint32_t windows_needed(const struct partition_home *h)
{
    if (h->leader[0] == '\0')
        return HOMELESS_WINDOWS;
    if (h->moves == 0)
        return h->site[0] == '\0' ? FIRST_WINDOWS : CHANGE_WINDOWS;
    return CHANGE_WINDOWS << (h->moves - 1);
}

bool partition_home_count(struct partition_home *h, struct bytes site, uint32_t calls, uint64_t now_ms)
{
    char name[LABEL_MAX + 1];

    if (h->calls == 0)
        begin_window(h, now_ms);
    label_text(site, name, sizeof name);
    vote(h, name, calls);
    if (now_ms < h->window_ms + WINDOW_MS || h->calls < WINDOW_CALLS)
        return false;
    judge_window(h);
    begin_window(h, now_ms);
    if (now_ms >= h->moved_ms + MOVES_FORGET_MS)
        h->moves = 0;
    if (h->streak < windows_needed(h) || strcmp(h->site, h->leader) == 0)
        return false;
    memcpy(h->site, h->leader, sizeof h->site);
    return true;
}

void partition_home_forget(struct partition_home *h)
{
    *h = (struct partition_home){.moves = h->moves, .moved_ms = h->moved_ms};
}

void partition_home_note_move(struct partition_home *h, uint64_t now_ms)
{
    h->moves = (uint32_t)min_u64(h->moves + 1, MOVES_MAX);
    h->moved_ms = now_ms;
}

void partition_home_encode(const struct partition_home *h, bool is_move, struct text_buffer *out)
{
    uint8_t moves = (uint8_t)(h->moves + is_move);

    if (h->site[0] == '\0')
        return;
    text_append(out, bytes_of(&moves, sizeof moves));
    text_append(out, bytes_str(h->site));
}

void partition_home_decode(struct partition_home *h, struct bytes in, uint64_t now_ms)
{
    partition_home_forget(h);
    if (in.n == 0)
        return;
    h->moves = (uint32_t)min_u64((uint8_t)in.p[0], MOVES_MAX);
    h->moved_ms = now_ms;
    label_text(bytes_of(in.p + 1, in.n - 1), h->site, sizeof h->site);
}
