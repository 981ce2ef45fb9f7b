/* Quoted-printable: see quoted_printable.h. */
#include "net/http/quoted_printable.h"

#include <string.h>

#include "net/text/ascii.h"

/* What was held is data after all. */
static size_t let_go(struct qp *q, char *out)
{
    size_t n = q->held_len;
    memcpy(out, q->held, n);
    q->held_len = 0;
    return n;
}

static bool is_line_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

/* The line ends: blanks before it go, an '=' before them takes the line end along. */
static size_t end_line(struct qp *q, char *out)
{
    size_t n = 0;
    if (q->held_len == 0 || q->held[0] != '=') {
        if (q->held_len > 0 && q->held[q->held_len - 1] == '\r')
            out[n++] = '\r';
        out[n++] = '\n';
    }
    q->held_len = 0;
    return n;
}

/* '=' and its first digit are held. */
static bool half_escape(const struct qp *q)
{
    return q->held_len == 2 && q->held[0] == '=' && ascii_hex(q->held[1]) >= 0;
}

/* Whether what is held may go on with c: to an escape, or to the end of the line. */
static bool goes_on(const struct qp *q, char c)
{
    if (q->held_len == QP_HELD_MAX || half_escape(q))
        return false;
    if (q->held_len == 1 && q->held[0] == '=' && ascii_hex(c) >= 0)
        return true;
    return is_line_space(c);
}

size_t qp_decode(struct qp *q, struct bytes in, char *out)
{
    size_t n = 0;
    for (size_t i = 0; i < in.n; i++) {
        char c = in.p[i];
        if (half_escape(q) && ascii_hex(c) >= 0) {
            out[n++] = (char)(ascii_hex(q->held[1]) << 4 | ascii_hex(c));
            q->held_len = 0;
        } else if (c == '\n' && !half_escape(q)) {
            n += end_line(q, out + n);
        } else if (q->held_len > 0 && goes_on(q, c)) {
            q->held[q->held_len++] = c;
        } else {
            n += let_go(q, out + n);
            if (c == '=' || is_line_space(c))
                q->held[q->held_len++] = c;
            else
                out[n++] = c;
        }
    }
    return n;
}
