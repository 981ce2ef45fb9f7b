/* Issues and checks tokens.  The keys are in libsodium's guarded memory, which is not swapped or dumped, and is wiped when
 * freed. */
#include "net/auth/tokens.h"

#include <inttypes.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/clock/credential_time.h"
#include "net/submit.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

/* The most ids that one assign returns.  Masters continue above the highest stored key, so any larger "_N" could exhaust the
 * keys. */
#define COUNT_MAX UINT32_MAX

struct key_pair {
    struct hmac_key keys[2]; /* the first signs */
    uint32_t count;
    uint32_t expires_s;
};

static pthread_rwlock_t lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
static struct key_pair *pairs; /* one for each use; never NULL once `needed` was set */
static atomic_bool needed[TOKEN_USES], enforced[TOKEN_USES];

static void set_pair(enum token_use use, const struct token_settings *s)
{
    struct key_pair *p = &pairs[use];

    hmac_key_init(&p->keys[0], bytes_str(s->key.text));
    hmac_key_init(&p->keys[1], bytes_str(s->other_key.text));
    p->count = s->key.text[0] == '\0' ? 0 : s->other_key.text[0] == '\0' ? 1 : 2;
    p->expires_s = s->expires_s.number;
    atomic_store(&needed[use], p->count != 0);
    atomic_store(&enforced[use], p->count != 0 && s->optional.number == 0);
}

int tokens_configure(const struct security_options *o)
{
    if (pairs == NULL && o->write.key.text[0] == '\0' && o->read.key.text[0] == '\0')
        return 0;
    if (pairs == NULL && sodium_init() != -1)
        pairs = sodium_allocarray(TOKEN_USES, sizeof *pairs);
    if (pairs == NULL)
        return DFS_ENOMEM;
    pthread_rwlock_wrlock(&lock);
    set_pair(TOKEN_WRITE, &o->write);
    set_pair(TOKEN_READ, &o->read);
    pthread_rwlock_unlock(&lock);
    return 0;
}

bool tokens_needed(enum token_use use)
{
    return atomic_load(&needed[use]);
}

bool tokens_enforced(enum token_use use)
{
    return atomic_load(&enforced[use]);
}

/* ---- issuing ---- */

/* The id at the front of the text.  A token without a count names the id without its "_N", which SeaweedFS demands; with a count
 * the "_N" decides where the range begins. */
static bool name_file(const struct token_grant *g, char out[FID_TEXT_MAX])
{
    struct bytes id = bytes_of(g->file.p, 0);
    struct fid fid;

    while (id.n < g->file.n && strchr(g->count == 0 ? "_./?" : "./?", id.p[id.n]) == NULL)
        id.n++;
    if (id.n == 0 || fid_parse(id, &fid) != 0)
        return false;
    if (id.n >= FID_TEXT_MAX || memchr(id.p, '_', id.n) != NULL)
        fid_format(&fid, out);
    else
        *(char *)mempcpy(out, id.p, id.n) = '\0';
    return true;
}

/* After a jump back, only its date of issue shows that a token with a longer life is fresh. */
static void set_dates(struct jwt_claims *claims, uint64_t usual_life_s, uint64_t longer_s)
{
    struct credential_dates d = credential_dates_for(usual_life_s + longer_s);

    claims->expires_s = d.expires_s;
    claims->issued_s = d.issued_s;
    claims->doubt_s = d.doubt_s;
    if (longer_s != 0)
        claims->issued_s = d.expires_s - usual_life_s - longer_s;
}

size_t token_issue(const struct token_grant *g, char out[JWT_TEXT_MAX])
{
    struct jwt_claims claims = {
        .expires_s = JWT_NEVER,
        .count = g->count,
        .read_only = g->use == TOKEN_READ,
        .no_manifest = g->no_manifest,
        .no_chunks = g->no_chunks,
    };
    const struct key_pair *p;
    size_t n;

    out[0] = '\0';
    if (!tokens_needed(g->use))
        return 0;
    if (g->submit)
        memcpy(claims.fid, SUBMIT_CLAIM, sizeof SUBMIT_CLAIM);
    else if (!name_file(g, claims.fid))
        return 0;
    pthread_rwlock_rdlock(&lock);
    p = &pairs[g->use];
    if (p->expires_s != 0)
        set_dates(&claims, p->expires_s, g->longer_s);
    n = jwt_sign(&p->keys[0], &claims, out);
    pthread_rwlock_unlock(&lock);
    return n;
}

/* ---- checking ---- */

/* The value of the first item of a list that begins with `prefix`. */
static struct bytes value_in(struct bytes list, char separator, struct bytes prefix)
{
    for (struct bytes item; bytes_split(&list, separator, &item);) {
        item = bytes_trim(item);
        if (item.n >= prefix.n && memcmp(item.p, prefix.p, prefix.n) == 0)
            return bytes_of(item.p + prefix.n, item.n - prefix.n);
    }
    return BYTES_NONE;
}

static struct bytes cookie_of(const struct http_head *head)
{
    struct bytes v = BYTES_NONE;

    for (uint32_t i = 0; i < head->header_count && v.n == 0; i++)
        if (bytes_ieq(head->headers[i].name, BYTES_LIT("Cookie")))
            v = value_in(head->headers[i].value, ';', BYTES_LIT("AT="));
    return v.n >= 2 && v.p[0] == '"' && v.p[v.n - 1] == '"' ? bytes_of(v.p + 1, v.n - 2) : v;
}

struct bytes token_of_request(const struct http_head *head)
{
    struct bytes token = value_in(head->query, '&', BYTES_LIT("jwt=")), scheme;

    if (token.n != 0)
        return token;
    token = http_header_get(head, "Authorization");
    if (bytes_split(&token, ' ', &scheme) && token.n != 0 && bytes_ieq(scheme, BYTES_LIT("Bearer")))
        return bytes_trim(token);
    return cookie_of(head);
}

/* The path is parsed by the same functions as in the handlers, so it cannot mean one file here and another file there. */
static bool covers(const struct jwt_claims *c, struct bytes file)
{
    struct fid_path asked;
    struct fid first;

    if (bytes_eq(file, BYTES_LIT(SUBMIT_PATH)))
        return strcmp(c->fid, SUBMIT_CLAIM) == 0;
    if (file.n == 0 || fid_parse(bytes_str(c->fid), &first) != 0 ||
        (file.p[0] == '/' ? fid_parse_path(file, &asked) : fid_parse_spelled(file, &asked.fid)) != 0)
        return false;
    if (asked.fid.volume_id != first.volume_id || !cookie_eq(asked.fid.cookie, first.cookie) || asked.fid.key < first.key)
        return false;
    if (c->count != 0)
        return asked.fid.key - first.key < c->count;
    if (asked.fid.key - first.key >= COUNT_MAX)
        return false;
    /* Without a count, a token covers its id with any "_N", as in SeaweedFS.  If its own id has an "_N", it covers only that. */
    return asked.fid.key == first.key || (memchr(file.p, '_', file.n) != NULL && strchr(c->fid, '_') == NULL);
}

static void explain(enum jwt_verdict verdict, const struct jwt_claims *c, uint64_t now_s, char why[TOKEN_WHY_MAX])
{
    static const char *const texts[] = {
        [JWT_MISSING] = "the request has no token",
        [JWT_MALFORMED] = "the token is not a JSON Web Token",
        [JWT_BAD_ALGORITHM] = "the token is not signed with HS256",
        [JWT_BAD_SIGNATURE] = "the token is not signed with the key that this server has for such requests",
        [JWT_OTHER_FILE] = "the token is for another file",
        [JWT_READ_ONLY] = "the token is for reads only",
        [JWT_NO_MANIFEST] = "the token does not permit writing a chunk manifest",
    };

    if (verdict == JWT_EXPIRED)
        snprintf(why, TOKEN_WHY_MAX, "the token expired %" PRIu64 " s ago; if it is new, the clocks of its issuer and of this "
                 "server differ", now_s - c->expires_s);
    else if (verdict == JWT_EARLY)
        snprintf(why, TOKEN_WHY_MAX, "the token will be valid in %" PRIu64 " s; perhaps the clocks of its issuer and of this "
                 "server differ", c->not_before_s - now_s);
    else
        snprintf(why, TOKEN_WHY_MAX, "%s", texts[verdict]);
}

/* Sets *now_s to the time by which the token was judged. */
static enum jwt_verdict verify(enum token_use use, struct bytes token, uint64_t *now_s, struct jwt_claims *out)
{
    *now_s = clock_wall_s();
    pthread_rwlock_rdlock(&lock);
    enum jwt_verdict verdict = jwt_verify(pairs[use].keys, pairs[use].count, token, *now_s, out);
    struct credential_dates dates = {.usual_life_s = pairs[use].expires_s};
    pthread_rwlock_unlock(&lock);
    if (verdict != JWT_GOOD && verdict != JWT_EXPIRED && verdict != JWT_EARLY)
        return verdict;
    dates.issued_s = max_u64(out->issued_s, out->not_before_s);
    dates.expires_s = out->expires_s;
    dates.doubt_s = out->doubt_s;
    *now_s = credential_time_s(*now_s, dates);
    return jwt_check_dates(out, *now_s);
}

static enum jwt_verdict judge(enum token_use use, bool manifest, struct bytes token, struct bytes file, char *why)
{
    struct jwt_claims claims;
    enum jwt_verdict verdict;
    uint64_t now_s;

    if (!tokens_needed(use))
        return JWT_GOOD;
    verdict = verify(use, token, &now_s, &claims);
    if (verdict == JWT_GOOD && !covers(&claims, file))
        verdict = JWT_OTHER_FILE;
    if (verdict == JWT_GOOD && claims.read_only && use != TOKEN_READ) /* the two keys may be the same */
        verdict = JWT_READ_ONLY;
    if (verdict == JWT_GOOD && claims.no_manifest && manifest)
        verdict = JWT_NO_MANIFEST;
    if (verdict != JWT_GOOD && why != NULL)
        explain(verdict, &claims, now_s, why);
    return verdict;
}

enum jwt_verdict token_check(enum token_use use, struct bytes token, struct bytes file, char *why)
{
    return judge(use, false, token, file, why);
}

enum jwt_verdict token_check_manifest(struct bytes token, struct bytes file, char *why)
{
    return judge(TOKEN_WRITE, true, token, file, why);
}

bool token_covers_chunks(enum token_use use, const struct http_head *head)
{
    struct jwt_claims claims;
    uint64_t now_s;

    if (!tokens_enforced(use))
        return true;
    enum jwt_verdict verdict = verify(use, token_of_request(head), &now_s, &claims);
    return verdict == JWT_MISSING || ((verdict == JWT_GOOD || verdict == JWT_EXPIRED) && !claims.no_chunks);
}

uint64_t token_first_chunk_key(const struct http_head *head)
{
    struct jwt_claims claims = {.fid = ""};
    struct fid first;
    uint64_t now_s;

    if (token_covers_chunks(TOKEN_WRITE, head))
        return 0;
    (void)verify(TOKEN_WRITE, token_of_request(head), &now_s, &claims); /* it has no id if the keys have changed meanwhile */
    return fid_parse(bytes_str(claims.fid), &first) == 0 ? first.key : UINT64_MAX;
}
