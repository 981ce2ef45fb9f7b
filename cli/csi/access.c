/* Validates a volume capability.  Of the options of `dfs mount` it passes on only -o and -bufferMB, because others name files. */
#include "cli/csi/access.h"

#include <stdio.h>
#include <string.h>

#include "cli/csi/block/mkfs.h"
#include "gateway/fs/fuse/flags.h"
#include "net/text/ascii.h"

/* Less than that of `dfs mount`, because a node has a mount for each pod. */
#define BUFFER_MB_DEFAULT 64u
#define BUFFER_MB_MIN     16u
#define BUFFER_MB_MAX     1048576u

/* It would swallow the options that follow it. */
static bool has_open_quote(struct bytes word)
{
    bool is_open = false;

    for (size_t i = 0; i < word.n; i++)
        is_open ^= word.p[i] == '"';
    return is_open;
}

typedef enum grpc_status option_adder(struct csi_call *call, struct bytes word, struct csi_access *out);

static enum grpc_status reject_option(struct csi_call *call, struct bytes word)
{
    return csi_fail(call, GRPC_INVALID_ARGUMENT, "the mount option '%.*s' is not supported; see `man dfs-csi`", (int)word.n,
                    word.p);
}

static enum grpc_status add_any_option(struct csi_call *call, struct bytes word, struct csi_access *out)
{
    size_t used = strlen(out->options);

    if (used + word.n + 1 >= sizeof out->options)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the list of mount options is too long");
    if (has_open_quote(word))
        return reject_option(call, word);
    snprintf(out->options + used, sizeof out->options - used, "%s%.*s", used != 0 ? "," : "", (int)word.n, word.p);
    return GRPC_OK;
}

static enum grpc_status add_shared_option(struct csi_call *call, struct bytes word, struct csi_access *out)
{
    struct bytes name, value = word;
    unsigned flags = 0;

    if (bytes_split(&value, '=', &name) && bytes_eq(name, BYTES_LIT("bufferMB"))) {
        if (!bytes_u64(value, &out->buffer_mb) || out->buffer_mb < BUFFER_MB_MIN || out->buffer_mb > BUFFER_MB_MAX)
            return csi_fail(call, GRPC_INVALID_ARGUMENT, "bufferMB must be from %u to %u", BUFFER_MB_MIN, BUFFER_MB_MAX);
        return GRPC_OK;
    }
    if (!mount_flags_apply(&flags, word) || (flags & MOUNT_REMOUNT) != 0)
        return reject_option(call, word);
    return add_any_option(call, word, out);
}

static enum grpc_status add_options(struct csi_call *call, struct bytes list, option_adder *add, struct csi_access *out)
{
    enum grpc_status status = GRPC_OK;

    for (struct bytes word; status == GRPC_OK && mount_flags_next(&list, &word);) {
        if (bytes_eq(word, BYTES_LIT("nofsgroup")))
            out->ignores_group = true;
        else
            status = add(call, word, out);
    }
    return status;
}

static enum grpc_status check_options(struct csi_call *call, const struct csi_access *access)
{
    struct bytes list = bytes_str(access->options);
    unsigned flags = 0;

    for (struct bytes word; mount_flags_next(&list, &word);)
        (void)mount_flags_apply(&flags, word);
    const char *objection = mount_flags_writeback_objection(flags);

    if (objection != NULL)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "cannot use the mount option writeback: %s", objection);
    return GRPC_OK;
}

static bool parse_group(const char *text, struct csi_access *out)
{
    uint64_t number;

    if (text[0] == '\0' || out->ignores_group)
        return true;
    if (!bytes_u64(bytes_str(text), &number) || number >= UINT32_MAX)
        return false;
    out->has_group = true;
    out->group = (gid_t)number;
    return true;
}

static enum csi_sharing sharing_of(Csi__Mode mode)
{
    switch (mode) {
    case CSI__MODE__SINGLE_NODE_SINGLE_WRITER:
        return CSI_ONE_POD;
    case CSI__MODE__SINGLE_NODE_WRITER:
    case CSI__MODE__SINGLE_NODE_MULTI_WRITER:
    case CSI__MODE__SINGLE_NODE_READER_ONLY:
        return CSI_ONE_NODE;
    default:
        return CSI_ALL_NODES;
    }
}

static enum grpc_status parse_mode(struct csi_call *call, const Csi__VolumeCapability *capability, bool is_read_only,
                                   struct csi_access *out)
{
    if (capability == NULL || capability->access_mode == NULL)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume capability or its access mode is missing");
    Csi__Mode mode = capability->access_mode->mode;

    if (mode < CSI__MODE__SINGLE_NODE_WRITER || mode > CSI__MODE__SINGLE_NODE_MULTI_WRITER)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the access mode %d is not supported", (int)mode);
    out->sharing = sharing_of(mode);
    out->is_read_only = is_read_only || mode == CSI__MODE__SINGLE_NODE_READER_ONLY || mode == CSI__MODE__MULTI_NODE_READER_ONLY;
    return GRPC_OK;
}

static enum grpc_status parse_mount(struct csi_call *call, const Csi__MountVolume *mount, option_adder *add, struct csi_access *out)
{
    for (size_t i = 0; i < mount->n_mount_flags; i++) {
        enum grpc_status status = add_options(call, bytes_str(mount->mount_flags[i]), add, out);

        if (status != GRPC_OK)
            return status;
    }
    if (!parse_group(mount->volume_mount_group, out))
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the fsGroup '%.100s' is not a group id", mount->volume_mount_group);
    if (out->is_read_only) /* it comes last, so that it overrides `rw` */
        return add(call, BYTES_LIT("ro"), out);
    return GRPC_OK;
}

enum grpc_status csi_access_parse(struct csi_call *call, const Csi__VolumeCapability *capability, bool is_read_only,
                                  struct csi_access *out)
{
    *out = (struct csi_access){.options = "allow_other,limited", .buffer_mb = BUFFER_MB_DEFAULT};
    enum grpc_status status = parse_mode(call, capability, is_read_only, out);

    if (status != GRPC_OK)
        return status;
    const Csi__MountVolume *mount = capability->mount;

    if (mount == NULL)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "block volumes need a class with the parameter `disks`");
    if (mount->fs_type[0] != '\0' && strcmp(mount->fs_type, "dfs") != 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the fsType must be dfs or empty, not '%.100s'", mount->fs_type);
    status = parse_mount(call, mount, add_shared_option, out);
    return status == GRPC_OK ? check_options(call, out) : status;
}

enum grpc_status csi_access_parse_for_disk(struct csi_call *call, const Csi__VolumeCapability *capability, bool is_read_only,
                                           struct csi_access *out)
{
    *out = (struct csi_access){0};
    enum grpc_status status = parse_mode(call, capability, is_read_only, out);

    if (status != GRPC_OK)
        return status;
    const Csi__MountVolume *mount = capability->mount;

    if (out->sharing == CSI_ALL_NODES && capability->access_mode->mode != CSI__MODE__MULTI_NODE_READER_ONLY)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "a block volume admits one node; use ReadWriteOnce, or a shared class");
    if (mount == NULL)
        return capability->block != NULL ? GRPC_OK : csi_fail(call, GRPC_INVALID_ARGUMENT, "the access type is missing");
    out->format = mount->fs_type[0] != '\0' ? disk_format_named(mount->fs_type) : &disk_formats[0];
    if (out->format == NULL)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the fsType must be ext4, xfs or empty, not '%.100s'", mount->fs_type);
    return parse_mount(call, mount, add_any_option, out);
}

enum grpc_status csi_access_check_all(struct csi_call *call, csi_access_parser *parse, Csi__VolumeCapability *const *list,
                                      size_t count, bool *is_read_only)
{
    enum grpc_status status = GRPC_OK;
    struct csi_access access;

    *is_read_only = true;
    for (size_t i = 0; i < count && status == GRPC_OK; i++) {
        status = parse(call, list[i], false, &access);
        *is_read_only &= access.is_read_only;
    }
    return status;
}
