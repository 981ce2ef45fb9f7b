#include "net/cluster/node_version.h"

#include <stdio.h>
#include <string.h>

#include "needle/label.h"
#include "net/previous_release.h"
#include "net/version.h"

#define RELEASE_WITHOUT_REPORT "0.1.0"

struct node_version node_version_own(void)
{
    return node_version_reported(DFS_VERSION, version_commit);
}

static void set_word(char out[NODE_VERSION_WORD_MAX], const char *text)
{
    label_text(bytes_str(text), out, NODE_VERSION_WORD_MAX);
    memset(out + strlen(out), 0, NODE_VERSION_WORD_MAX - strlen(out));
}

struct node_version node_version_reported(const char *release, const char *commit)
{
    struct node_version v;

    set_word(v.release, release[0] != '\0' ? release : RELEASE_WITHOUT_REPORT);
    set_word(v.commit, commit);
    return v;
}

bool node_version_is_too_old(const struct node_version *v)
{
    return v->release[0] != '\0' && strverscmp(v->release, PREVIOUS_RELEASE) < 0;
}

bool node_version_equal(const struct node_version *a, const struct node_version *b)
{
    return strcmp(a->release, b->release) == 0 && strcmp(a->commit, b->commit) == 0;
}

struct node_version_text node_version_describe(const struct node_version *v)
{
    struct node_version_text out = {"SeaweedFS"};

    if (v->commit[0] != '\0')
        snprintf(out.text, sizeof out.text, "dfs %s (%s)", v->release, v->commit);
    else if (v->release[0] != '\0')
        snprintf(out.text, sizeof out.text, "dfs %s", v->release);
    return out;
}
