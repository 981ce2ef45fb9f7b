/* A client whose request times out makes its file system read-only.  So QEMU gets a long reconnect-delay, and the kernel's client
 * gets no request timeout.  It gets no -persist either, which nbd-client before 3.27 ignores when it uses netlink, its default. */
#include "gateway/nbd/client_hints.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "net/sys/log.h"

#define QEMU_OPTIONS "export=NAME,reconnect-delay=86400,if=virtio,discard=unmap"
#define NBD_CLIENT_OPTIONS "/dev/nbd0 -name NAME"

static void machine_name(char out[HOST_NAME_MAX + 1])
{
    if (gethostname(out, HOST_NAME_MAX + 1) != 0)
        snprintf(out, HOST_NAME_MAX + 1, "localhost");
}

void client_hints_address(const struct nbd_options *o, char out[ADDR_TEXT_MAX])
{
    char machine[HOST_NAME_MAX + 1];
    struct addr a;
    bool has_tcp = addr_parse(bytes_str(o->listen), &a) == 0;

    machine_name(machine);
    if (has_tcp && !addr_text_is_loopback(a.host) && !addr_text_is_any(a.host))
        addr_format(&a, out);
    else
        snprintf(out, ADDR_TEXT_MAX, "%.128s on %s", has_tcp ? o->listen : o->unix_path, machine);
    for (char *p = out; *p != '\0'; p++) /* the masters accept only printable ASCII */
        if (*p < ' ' || *p > '~')
            *p = '?';
}

void client_hints_tcp_address(const struct nbd_options *o, char out[ADDR_TEXT_MAX])
{
    struct addr a;

    out[0] = '\0';
    if (addr_parse(bytes_str(o->listen), &a) != 0)
        return;
    if (addr_text_is_any(a.host) && o->host != NULL && !addr_text_is_any(o->host) && !addr_text_is_loopback(o->host))
        snprintf(a.host, sizeof a.host, "%s", o->host);
    else if (addr_text_is_any(a.host))
        machine_name(a.host);
    addr_format(&a, out);
}

static void log_keys_only(const struct nbd_options *o)
{
    char address[ADDR_TEXT_MAX];

    client_hints_tcp_address(o, address);
    log_info("serving disks at %s to clients with a key (`dfs nbd create NAME -size 10g` creates a disk)", address);
    log_info("  dfs nbd key new NAME -keyFile FILE");
    log_info("  dfs nbd attach NAME -keyFile FILE");
}

static void log_tcp(struct addr a, bool has_tls)
{
    char address[ADDR_TEXT_MAX];

    if (addr_text_is_any(a.host))
        machine_name(a.host);
    addr_format(&a, address);
    log_info("serving disks at %s://%s/NAME (`dfs nbd create NAME -size 10g` creates one)", has_tls ? "nbds" : "nbd", address);
    log_info("  qemu-system-x86_64 %s-drive "
             "driver=nbd,server.type=inet,server.host=%s,server.port=%u,server.keep-alive=on,%s" QEMU_OPTIONS,
             has_tls ? "-object tls-creds-x509,id=tls,endpoint=client,dir=CERTS " : "", a.host, a.port,
             has_tls ? "tls-creds=tls," : "");
    log_info("  nbd-client %s %u " NBD_CLIENT_OPTIONS "%s", a.host, a.port,
             has_tls ? " -cacertfile CERTS/ca-cert.pem -certfile CERTS/client-cert.pem -keyfile CERTS/client-key.pem" : "");
    if (has_tls)
        log_info("  nbdfuse DIR/NAME 'nbds://%s/NAME?tls-certificates=CERTS'", address);
    else
        log_info("  nbdfuse DIR/NAME nbd://%s/NAME", address);
}

static void log_unix(const char *path)
{
    log_info("serving disks at nbd+unix:///NAME?socket=%s (`dfs nbd create NAME -size 10g` creates one)", path);
    log_info("  qemu-system-x86_64 -drive driver=nbd,server.type=unix,server.path=%s," QEMU_OPTIONS, path);
    log_info("  nbd-client -unix %s " NBD_CLIENT_OPTIONS, path);
    log_info("  nbdfuse DIR/NAME 'nbd+unix:///NAME?socket=%s'", path);
}

void client_hints_log(const struct nbd_options *o)
{
    struct addr a;

    if (o->listen[0] != '\0' && o->keys_only)
        log_keys_only(o);
    else if (addr_parse(bytes_str(o->listen), &a) == 0)
        log_tcp(a, o->tls_dir[0] != '\0');
    if (o->unix_path[0] != '\0')
        log_unix(o->unix_path);
    log_info("give NBD clients no request timeout, because it turns a stall into I/O errors");
}
