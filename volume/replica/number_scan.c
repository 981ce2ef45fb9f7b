/* A streaming matcher for one numeric field of a JSON text. */
#include "volume/replica/number_scan.h"

#include "net/text/ascii.h"

static void end_number(struct number_scan *s)
{
    s->in_number = false;
    s->has_wanted |= s->value == s->wanted;
    if (!s->has_first)
        s->first = s->value;
    s->has_first = true;
}

static void match(struct number_scan *s, char c)
{
    if (c != s->key[s->matched])
        s->matched = c == s->key[0] ? 1 : 0;
    else if (s->key[++s->matched] == '\0')
        s->value = 0;
}

void number_scan_feed(struct number_scan *s, struct bytes in)
{
    for (size_t i = 0; i < in.n; i++) {
        char c = in.p[i];
        bool behind_key = s->key[s->matched] == '\0';
        if (behind_key && ascii_is_digit(c)) {
            s->in_number = true;
            s->value = s->value * 10 + (uint64_t)(c - '0');
            continue;
        }
        if (behind_key && !s->in_number && c == ' ')
            continue;
        if (s->in_number)
            end_number(s);
        if (behind_key)
            s->matched = 0;
        match(s, c);
    }
}
