/* Parses and formats tokens. */
#include "master/machines/token.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/address_forms.h"

#define DIGITS (2 * (size_t)TOKEN_BYTES)

static int count_address(struct bytes entry, void *count)
{
    ++*(uint32_t *)count;
    return addr_parse(entry, &(struct addr){0});
}

int join_token_parse(const char *text, struct join_token *out)
{
    const size_t at = strlen(TOKEN_PREFIX) + DIGITS + 1;
    uint32_t count = 0;

    text += strspn(text, " \t\r\n");
    size_t n = strcspn(text, " \t\r\n");

    if (n <= at || n - at > sizeof out->masters || text[n + strspn(text + n, " \t\r\n")] != '\0' || text[at] != '@' ||
        strncmp(text, TOKEN_PREFIX, strlen(TOKEN_PREFIX)) != 0 || (unsigned)(text[at - 1] - '0') >= MACHINE_ROLES ||
        sodium_hex2bin(out->secret, sizeof out->secret, text + strlen(TOKEN_PREFIX), DIGITS, NULL, NULL, NULL) != 0)
        return DFS_EINVAL;
    out->id = join_token_id(out->secret);
    out->role = (enum machine_role)(text[at - 1] - '0');
    snprintf(out->masters, sizeof out->masters, "%.*s", (int)(n - at - 1), text + at + 1);
    char *list = address_list_complete(out->masters, DEFAULT_MASTER_PORT);
    bool is_valid = list != NULL && strlen(list) < sizeof out->masters &&
                    addr_list_each(bytes_str(list), count_address, &count) == 0 && count >= 1 && count <= MACHINE_MASTERS_MAX;

    if (is_valid)
        snprintf(out->masters, sizeof out->masters, "%s", list);
    free(list);
    return is_valid ? 0 : DFS_EINVAL;
}

const char *join_token_format(const uint8_t secret[TOKEN_BYTES], enum machine_role role, const struct shared_secrets *shared,
                              char out[TOKEN_TEXT_MAX])
{
    char *w = stpcpy(out, TOKEN_PREFIX), separator = '@';
    struct addr a;

    w += strlen(sodium_bin2hex(w, DIGITS + 1, secret, TOKEN_BYTES));
    *w++ = (char)('0' + role);
    for (const struct known_master *m = shared->masters; m < shared->masters + shared->master_count; m++) {
        if (addr_parse(bytes_str(m->address), &a) != 0)
            continue;
        *w++ = separator;
        separator = ',';
        size_t n = addr_format(&a, w);

        w = a.port == DEFAULT_MASTER_PORT ? strrchr(w, ':') : w + n;
    }
    *w = '\0';
    return out;
}

void join_token_derive(const uint8_t secret[TOKEN_BYTES], enum token_key which, uint8_t out[TOKEN_BYTES])
{
    crypto_kdf_derive_from_key(out, TOKEN_BYTES, which, "dfstoken", secret);
}

uint32_t join_token_id(const uint8_t secret[TOKEN_BYTES])
{
    uint8_t id[TOKEN_BYTES];

    join_token_derive(secret, TOKEN_KEY_OF_ID, id);
    return be32_get(id) | 1;
}
