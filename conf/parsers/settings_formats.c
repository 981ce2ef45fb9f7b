/* Flattens JSON (jansson), YAML (libyaml) and dotenv files into dotted names and text values. */
#include "conf/parsers/settings_formats.h"

#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <yaml.h>

#include "net/text/ascii.h"

#define DEPTH_MAX 32u
#define VISITS_MAX 100000u /* aliases can make a small YAML file expand exponentially */
#define TOO_LONG "the name or the value is too long"
#define TOO_DEEP "the settings are nested too deeply"
#define NOT_A_MAPPING "the file must contain a mapping of names to values"

/* The first error is kept, and ends every loop. */
struct walk {
    toml_entry_cb *on_entry;
    void *arg;
    const char *wrong;
    unsigned line, visits;
    char name[TOML_NAME_MAX], value[TOML_VALUE_MAX];
};

static void fail(struct walk *w, const char *why)
{
    if (w->wrong == NULL)
        w->wrong = why;
}

static void append(struct walk *w, char *to, size_t cap, char separator, struct bytes text)
{
    size_t n = strlen(to);

    if (n + text.n + 2 > cap) {
        fail(w, TOO_LONG);
    } else if (memchr(text.p, '\0', text.n) != NULL) {
        fail(w, "a name or a value contains a null character");
    } else {
        if (n != 0)
            to[n++] = separator;
        memcpy(to + n, text.p, text.n);
        to[n + text.n] = '\0';
    }
}

static void add_name(struct walk *w, struct bytes name)
{
    append(w, w->name, sizeof w->name, '.', name);
}

static void add_value(struct walk *w, struct bytes value)
{
    append(w, w->value, sizeof w->value, ',', value);
}

static void report(struct walk *w)
{
    if (w->wrong == NULL)
        w->wrong = w->on_entry(w->arg, w->name, w->value, w->line);
    explicit_bzero(w->value, strlen(w->value));
}

static const char *finish(const struct walk *w, unsigned *line)
{
    *line = w->line;
    return w->wrong;
}

/* ---- JSON ---- */

static void add_json_scalar(struct walk *w, const json_t *node)
{
    char number[32];

    if (json_is_string(node)) {
        add_value(w, bytes_str(json_string_value(node)));
    } else if (json_is_boolean(node)) {
        add_value(w, bytes_str(json_is_true(node) ? "true" : "false"));
    } else if (json_is_number(node)) {
        snprintf(number, sizeof number, "%.16g", json_number_value(node));
        add_value(w, bytes_str(number));
    }
}

static void walk_json(struct walk *w, json_t *object, unsigned depth)
{
    size_t parent_n = strlen(w->name);

    if (depth == DEPTH_MAX)
        fail(w, TOO_DEEP);
    for (void *it = json_object_iter(object); it != NULL && w->wrong == NULL; it = json_object_iter_next(object, it)) {
        json_t *node = json_object_iter_value(it);

        add_name(w, bytes_str(json_object_iter_key(it)));
        if (json_is_object(node)) {
            walk_json(w, node, depth + 1);
        } else {
            add_json_scalar(w, node);
            for (size_t i = 0; i < json_array_size(node); i++)
                add_json_scalar(w, json_array_get(node, i));
            report(w);
        }
        w->name[parent_n] = '\0';
    }
}

const char *settings_parse_json(struct bytes text, unsigned *line, toml_entry_cb *on_entry, void *arg)
{
    struct walk w = {.on_entry = on_entry, .arg = arg};
    json_error_t error;

    json_t *root = json_loadb(text.p, text.n, JSON_DECODE_INT_AS_REAL, &error);
    if (root == NULL) { /* jansson's own message quotes the input */
        w.line = error.line > 0 ? (unsigned)error.line : 1;
        fail(&w, "this is not valid JSON in UTF-8");
    } else if (!json_is_object(root)) {
        fail(&w, NOT_A_MAPPING);
    } else {
        walk_json(&w, root, 0);
    }
    json_decref(root);
    return finish(&w, line);
}

/* ---- YAML ---- */

static struct bytes scalar_of(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE ? bytes_of(node->data.scalar.value, node->data.scalar.length) : BYTES_LIT("");
}

static bool is_plain(const yaml_node_t *node, const char *word)
{
    return node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           bytes_eq(scalar_of(node), bytes_str(word));
}

static bool is_null(const yaml_node_t *node)
{
    return is_plain(node, "") || is_plain(node, "~") || is_plain(node, "null") || is_plain(node, "Null") || is_plain(node, "NULL");
}

static bool visit(struct walk *w)
{
    if (++w->visits > VISITS_MAX)
        fail(w, "there are too many settings");
    return w->wrong == NULL;
}

/* The nodes of a sequence, or the node itself. */
static const yaml_node_t *item_of(yaml_document_t *doc, const yaml_node_t *node, size_t i)
{
    if (node->type != YAML_SEQUENCE_NODE)
        return i == 0 ? node : NULL;
    const yaml_node_item_t *item = node->data.sequence.items.start + i;
    return item < node->data.sequence.items.top ? yaml_document_get_node(doc, *item) : NULL;
}

/* Generators write a key that they hold as bytes with the tag !!binary, which SeaweedFS decodes. */
static void add_yaml_scalar(struct walk *w, const yaml_node_t *node)
{
    struct bytes text = scalar_of(node);
    unsigned char decoded[TOML_VALUE_MAX];
    size_t n = 0;

    if (strcmp((const char *)node->tag, "tag:yaml.org,2002:binary") != 0)
        add_value(w, text);
    else if (sodium_base642bin(decoded, sizeof decoded, text.p, text.n, " \r\n", &n, NULL, sodium_base64_VARIANT_ORIGINAL) == 0)
        add_value(w, bytes_of(decoded, n));
    else
        fail(w, "this !!binary value is too long or not base64");
    explicit_bzero(decoded, n);
}

static void walk_yaml(struct walk *w, yaml_document_t *doc, const yaml_node_t *map, json_t *seen, unsigned depth);

static void walk_yaml_value(struct walk *w, yaml_document_t *doc, const yaml_node_t *node, unsigned depth)
{
    const yaml_node_t *item;

    if (node->type == YAML_MAPPING_NODE) {
        json_t *seen = json_object();
        walk_yaml(w, doc, node, seen, depth);
        json_decref(seen);
        return;
    }
    for (size_t i = 0; (item = item_of(doc, node, i)) != NULL && visit(w); i++)
        if (!is_null(item))
            add_yaml_scalar(w, item);
    report(w);
}

/* seen: the set of names that this mapping has so far.  Its own names win over those that "<<" merges in. */
static void walk_yaml(struct walk *w, yaml_document_t *doc, const yaml_node_t *map, json_t *seen, unsigned depth)
{
    size_t parent_n = strlen(w->name);
    const yaml_node_t *merged = NULL, *item;
    json_t *own = json_object();

    if (depth == DEPTH_MAX)
        fail(w, TOO_DEEP);
    if (map->type != YAML_MAPPING_NODE)
        fail(w, NOT_A_MAPPING);
    for (size_t i = 0; visit(w) && map->data.mapping.pairs.start + i < map->data.mapping.pairs.top; i++) {
        const yaml_node_pair_t *pair = map->data.mapping.pairs.start + i;
        const yaml_node_t *key = yaml_document_get_node(doc, pair->key), *value = yaml_document_get_node(doc, pair->value);

        w->line = (unsigned)key->start_mark.line + 1;
        add_name(w, scalar_of(key));
        if (json_object_get(own, w->name) != NULL)
            fail(w, "this name is already set");
        else if (json_object_set_new_nocheck(own, w->name, json_true()) != 0)
            fail(w, "out of memory");
        else if (is_plain(key, "<<"))
            merged = value;
        else if (json_object_get(seen, w->name) == NULL)
            walk_yaml_value(w, doc, value, depth + 1);
        w->name[parent_n] = '\0';
    }
    if (json_object_update(seen, own) != 0)
        fail(w, "out of memory");
    json_decref(own);
    for (size_t i = 0; merged != NULL && w->wrong == NULL && (item = item_of(doc, merged, i)) != NULL; i++)
        walk_yaml(w, doc, item, seen, depth + 1);
}

static bool open_yaml(struct walk *w, yaml_parser_t *parser, struct bytes text)
{
    if (yaml_parser_initialize(parser) == 0) {
        fail(w, "out of memory");
        return false;
    }
    yaml_parser_set_input_string(parser, (const unsigned char *)(text.n != 0 ? text.p : ""), text.n);
    return true;
}

/* libyaml's messages are static and quote nothing. */
static void close_yaml(struct walk *w, yaml_parser_t *parser)
{
    if (parser->error != YAML_NO_ERROR && w->wrong == NULL) {
        w->line = (unsigned)parser->problem_mark.line + 1;
        fail(w, parser->problem != NULL ? parser->problem : "out of memory");
    }
    yaml_parser_delete(parser);
}

/* libyaml needs quadratic time for deep nesting, so that is rejected before the document is loaded. */
static void check_yaml_depth(struct walk *w, struct bytes text)
{
    yaml_parser_t parser;
    yaml_event_t event;
    unsigned depth = 0;

    if (!open_yaml(w, &parser, text))
        return;
    for (bool more = true; more && w->wrong == NULL && yaml_parser_parse(&parser, &event) != 0; yaml_event_delete(&event)) {
        depth += event.type == YAML_MAPPING_START_EVENT || event.type == YAML_SEQUENCE_START_EVENT;
        depth -= event.type == YAML_MAPPING_END_EVENT || event.type == YAML_SEQUENCE_END_EVENT;
        more = event.type != YAML_DOCUMENT_END_EVENT && event.type != YAML_STREAM_END_EVENT;
        w->line = (unsigned)event.start_mark.line + 1;
        if (depth > DEPTH_MAX)
            fail(w, TOO_DEEP);
    }
    close_yaml(w, &parser);
}

const char *settings_parse_yaml(struct bytes text, unsigned *line, toml_entry_cb *on_entry, void *arg)
{
    struct walk w = {.on_entry = on_entry, .arg = arg};
    yaml_parser_t parser;
    yaml_document_t doc;

    check_yaml_depth(&w, text);
    if (w.wrong != NULL || !open_yaml(&w, &parser, text))
        return finish(&w, line);
    if (yaml_parser_load(&parser, &doc) != 0) {
        const yaml_node_t *root = yaml_document_get_root_node(&doc);

        w.line = 1;
        if (root != NULL && root->type == YAML_MAPPING_NODE)
            walk_yaml_value(&w, &doc, root, 0);
        else if (root != NULL && !is_null(root))
            fail(&w, NOT_A_MAPPING);
        yaml_document_delete(&doc);
    }
    close_yaml(&w, &parser);
    return finish(&w, line);
}

/* ---- dotenv ---- */

/* Removes the text before the first of `ends` from *rest, and returns it.  The end itself is removed too. */
static struct bytes take_until(struct bytes *rest, const char *ends)
{
    size_t n = 0;

    while (n < rest->n && (rest->p[n] == '\0' || strchr(ends, rest->p[n]) == NULL))
        n++;
    struct bytes taken = bytes_of(rest->p, n);
    n += n < rest->n;
    *rest = bytes_of(rest->p + n, rest->n - n);
    return taken;
}

static void read_dotenv_line(struct walk *w, struct bytes line)
{
    const struct bytes prefix = BYTES_LIT("export ");

    if (line.n > prefix.n && memcmp(line.p, prefix.p, prefix.n) == 0)
        line = bytes_of(line.p + prefix.n, line.n - prefix.n);
    struct bytes rest = line, name = take_until(&rest, "=:");
    if (name.n == line.n)
        fail(w, "expected `name=value` or a # comment");
    rest = bytes_trim(rest);
    const char quote[] = {(char)(rest.n != 0 && (rest.p[0] == '"' || rest.p[0] == '\'') ? rest.p[0] : '\0'), '\0'};
    if (quote[0] != '\0') {
        rest = bytes_of(rest.p + 1, rest.n - 1);
        if (memchr(rest.p, quote[0], rest.n) == NULL)
            fail(w, "the closing quote is missing");
    }
    w->name[0] = '\0';
    add_name(w, bytes_trim(name));
    add_value(w, quote[0] != '\0' ? take_until(&rest, quote) : bytes_trim(take_until(&rest, "#")));
    if (quote[0] != '\'' && strpbrk(w->value, "$\\") != NULL)
        fail(w, "variables and escapes are not supported: write the value in 'single quotes'");
    report(w);
}

const char *settings_parse_dotenv(struct bytes text, unsigned *line, toml_entry_cb *on_entry, void *arg)
{
    struct walk w = {.on_entry = on_entry, .arg = arg};

    while (text.n != 0 && w.wrong == NULL) {
        bool after_cr = w.line != 0 && text.p[-1] == '\r' && text.p[0] == '\n';
        struct bytes entry = bytes_trim(take_until(&text, "\r\n"));

        w.line += !after_cr;
        if (entry.n != 0 && entry.p[0] != '#')
            read_dotenv_line(&w, entry);
    }
    return finish(&w, line);
}
