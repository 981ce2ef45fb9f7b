/* Reads and encodes files of policies. */
#include "master/raft/policy_file.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"

#define MAGIC          UINT64_C(0x444653504f4c4359) /* "DFSPOLCY" */
#define FORMAT         1u
#define FORMAT_OF_KEYS 2u
#define CRC_BYTES      4u
#define FILE_BYTES_MAX (16u << 20)

static void code_header(struct codec *c, uint32_t *key_count)
{
    uint64_t magic = MAGIC;
    uint32_t format = *key_count != 0 ? FORMAT_OF_KEYS : FORMAT;

    codec_u64(c, &magic);
    codec_require(c, magic == MAGIC);
    codec_u32(c, &format);
    if (format == FORMAT_OF_KEYS)
        codec_count(c, key_count, DISK_KEYS_MAX);
    else if (c->rc == 0 && format != FORMAT)
        c->rc = DFS_EVERSION;
}

int policy_file_decode(struct bytes in, struct fsm *out)
{
    if (in.n < CRC_BYTES || crc32c(0, in.p, in.n - CRC_BYTES) != be32_get(in.p + in.n - CRC_BYTES))
        return DFS_ECORRUPT;
    struct codec c = codec_reader(bytes_of(in.p, in.n - CRC_BYTES));
    uint32_t key_count = 0;

    code_header(&c, &key_count);
    for (uint32_t i = 0; i < key_count && c.rc == 0; i++) {
        struct disk_key key = {0};

        disk_key_code(&c, &key);
        if (c.rc == 0)
            c.rc = disk_keys_add(&out->disk_keys, &key);
    }
    while (c.rc == 0 && c.in.n != 0) {
        struct policy_change change = {0};

        policy_change_code(&c, &change);
        if (c.rc == 0)
            c.rc = fsm_policies_apply(&out->policies, &change);
    }
    return c.rc;
}

static int path_of(const char *dir, const char *name, char out[PATH_MAX])
{
    return snprintf(out, PATH_MAX, "%s/%s", dir, name) < PATH_MAX ? 0 : DFS_ETOOBIG;
}

int policy_file_read(const char *dir, const char *name, struct fsm *out)
{
    char path[PATH_MAX], *content = NULL;
    size_t n = 0;
    int rc = path_of(dir, name, path);

    if (rc == 0)
        rc = disk_read_file(path, FILE_BYTES_MAX, &content, &n);
    if (rc == 0)
        rc = policy_file_decode(bytes_of(content, n), out);
    free(content);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int policy_file_encode(const struct fsm *state, struct bytes *out)
{
    const struct fsm_policies *p = &state->policies;
    uint32_t key_count = state->disk_keys.count;
    struct codec c = {0};

    code_header(&c, &key_count);
    for (uint32_t i = 0; i < key_count; i++)
        disk_key_code(&c, &state->disk_keys.all[i]);
    for (uint32_t i = 0; i < p->count; i++) {
        struct policy_change change = policy_as_change(&p->all[i]);

        policy_change_code(&c, &change);
    }
    codec_u32(&c, &(uint32_t){crc32c(0, c.out, c.n)});
    int rc = c.rc;

    if (rc == 0)
        *out = bytes_of(c.out, c.n);
    else
        codec_release(&c);
    return rc;
}
