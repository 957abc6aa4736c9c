/* Reads the lines of a history (checkers/history/event.py) as rows of the tables in
 * checkers/history/builder.py.
 *
 * It does what the builder's `add` does with a plain event, without an object for each line, name and number. An event
 * is plain if a client made it, it breaks no rule of C0, and it belongs to a send of one message or to a read. Any
 * other event is left to `add` unchanged. An invocation is kept in `open` as the text of its line, and read again when
 * its completion comes; `add` makes an event of it if it reads the completion. */
#include "cells.h"

enum {
    INDEX, TIME, PROCESS, TYPE, F, VALUE, ERROR, QUEUE, QUEUES, NODE, ROLE, EPOCH, CLIENT, ID, STATUS, ACK, FLUSHED,
    OFFSET, ATTEMPTS, INTENDED, SENTINEL, KEY, MODE, GROUP, POSITIONS, SEEK, MOVED, FILTERED, REBALANCE, RECONSUME,
    ROUND, COMPLETE, ORDERLY, TRIES, GROUP_MEMBER, MEMBERS
};

#define TEXT_ (TEXT | NOTHING)
#define WHOLE_ (WHOLE | NOTHING)
#define TRUTH_ (TRUTH | NOTHING)

static const member table[MEMBERS] = {
    {"index", WHOLE},      {"time", WHOLE},       {"process", WHOLE},    {"type", TEXT},       {"f", TEXT},
    {"value", ANY},        {"error", ANY},        {"queue", TEXT_},      {"queues", NOTHING},  {"node", TEXT_},
    {"role", TEXT_},       {"epoch", WHOLE_},     {"client", TEXT_},     {"id", TEXT_},        {"status", TEXT_},
    {"ack", TEXT_},        {"flushed", TRUTH_},   {"offset", WHOLE_},    {"attempts", WHOLE_}, {"intended", WHOLE_},
    {"sentinel", TRUTH | WHOLE_}, {"key", NOTHING}, {"mode", TEXT_},     {"group", TEXT_},     {"positions", ANY},
    {"seek", NOTHING},     {"moved", TRUTH_},     {"filtered", TRUTH_},  {"rebalance", NOTHING}, {"reconsume", WHOLE_},
    {"round", WHOLE_},     {"complete", TRUTH_},  {"orderly", NOTHING}, {"tries", NOTHING},
    {"member", NOTHING},
};

enum { INVOKE, OK, FAIL, INFO };
enum { POLL, READ, DRAIN, HANDLE, SEND, NO_READ };
enum { FUNCTIONS, VALUES, QUEUE_NAMES, NODES, STATUSES, ACKS, GROUPS, TABLES };

#define TIME_LIMIT (((int64_t)1 << 62) - 1)
#define WIDEST 64 /* the most queues in one answer */

/* The tables of a builder, in the order of its tuple; all references are borrowed from it. */
typedef struct {
    PyObject *events, *sends, *reads, *offsets, *values; /* bytearrays */
    PyObject *open, *retired;
    name_table name_table[TABLES];
} state;

/* The messages of an answer: for each queue its name, and the range of its entries from `start` to `stop`. */
typedef struct {
    int64_t offset;
    const char *text;
    uint32_t length;
} entry;

typedef struct {
    struct {
        const char *text;
        uint32_t length;
        int64_t start, stop;
    } queues[WIDEST];
    int count;
    entry *entries;
    int64_t used, room;
    int64_t nothing_at; /* the position of an answer without messages, or -1 */
} answer;

static int is_word(const cell *c, const char *word) {
    return c->kind == TEXT && c->length == strlen(word) && !memcmp(c->text, word, c->length);
}

static int same_text(const cell *one, const cell *other) {
    return one->kind == TEXT && other->kind == TEXT && one->length == other->length &&
           !memcmp(one->text, other->text, one->length);
}

static int known_type(const cell *c) {
    return is_word(c, "invoke") ? INVOKE
           : is_word(c, "ok")   ? OK
           : is_word(c, "fail") ? FAIL
           : is_word(c, "info") ? INFO
                                : -1;
}

static int known_f(const cell *c) {
    return is_word(c, "send") || is_word(c, "append") ? SEND
           : is_word(c, "poll")                  ? POLL
           : is_word(c, "handle")                ? HANDLE
           : is_word(c, "drain")                 ? DRAIN
           : is_word(c, "read")                  ? READ
                                            : NO_READ;
}

/* Returns the first of two texts that is present and not empty, as Python's `or` does. */
static const cell *first_text(const cell *one, const cell *other) {
    return one->kind == TEXT && one->length ? one : other;
}

static int64_t number_or(const cell *c, int64_t otherwise) { return is_null(c) ? otherwise : c->number; }

static int either_true(const cell *one, const cell *other) { return one->number || other->number; }

/* The number of a name in one of the tables, -1 for null. */
static int find_number(state *s, int which, const cell *c, int64_t *number) {
    *number = -1;
    if (c->kind != TEXT) return 1;
    if (which == VALUES) return number_of(&s->name_table[which], c->text, c->length, number);
    return cached_number_of(&s->name_table[which], c->text, c->length, number);
}

static int add_event(state *s, const cell *e, int type, int64_t partner) {
    int64_t f;
    if (!find_number(s, FUNCTIONS, &e[F], &f)) return 0;
    const int64_t row[] = {e[TIME].number, e[PROCESS].number, type, f, partner};
    return append(s->events, row, sizeof row);
}

static int add_invocation(state *s, const cell *e, PyObject *process, const char *line, Py_ssize_t size) {
    PyObject *kept = Py_BuildValue("Ly#", (long long)e[INDEX].number, line, size);
    int done = kept && add_event(s, e, INVOKE, -1) && PyDict_SetItem(s->open, process, kept) == 0;
    Py_XDECREF(kept);
    return done;
}

static int add_send(state *s, const cell *a, const cell *e) {
    int64_t value, asked_queue, queue, status, ack, node;
    if (!find_number(s, VALUES, &a[VALUE], &value) || !find_number(s, QUEUE_NAMES, &a[QUEUE], &asked_queue) ||
        !find_number(s, QUEUE_NAMES, first_text(&e[QUEUE], &a[QUEUE]), &queue) ||
        !find_number(s, STATUSES, &e[STATUS], &status) || !find_number(s, ACKS, &e[ACK], &ack) ||
        !find_number(s, NODES, &e[NODE], &node))
        return 0;
    const int64_t attempts = number_or(&e[ATTEMPTS], 0);
    const int64_t row[] = {
        value, a[INDEX].number, a[PROCESS].number, asked_queue, either_true(&e[SENTINEL], &a[SENTINEL]),
        number_or(&a[INTENDED], -1), 0, e[INDEX].number, OK, queue, number_or(&e[OFFSET], -1), status, ack,
        number_or(&e[FLUSHED], -1), node, number_or(&e[EPOCH], -1), attempts ? attempts : 1, -1,
    };
    return append(s->sends, row, sizeof row);
}

static int add_entry(answer *x, const cell *offset, const cell *value) {
    if (x->used == x->room) {
        int64_t room = x->room ? 2 * x->room : 64;
        entry *entries = PyMem_Realloc(x->entries, (size_t)room * sizeof *entries);
        if (!entries) return PyErr_NoMemory(), -1;
        x->entries = entries;
        x->room = room;
    }
    x->entries[x->used++] = (entry){offset->number, value->text, value->length};
    return 1;
}

/* Reads [[offset, value], ...]. Returns 1, 0 if it is not plain, -1 with an error set. */
static int read_batch(cursor *c, answer *x) {
    if (*c->at++ != '[') return 0;
    skip_space(c);
    if (*c->at == ']') return c->at++, 1;
    for (;;) {
        cell offset, value;
        if (*c->at++ != '[') return 0;
        skip_space(c);
        if (!read_cell(c, &offset) || offset.kind != WHOLE) return 0;
        skip_space(c);
        if (*c->at++ != ',') return 0;
        skip_space(c);
        if (!read_cell(c, &value) || value.kind != TEXT) return 0;
        skip_space(c);
        if (*c->at++ != ']') return 0;
        int added = add_entry(x, &offset, &value);
        if (added != 1) return added;
        skip_space(c);
        if (*c->at == ']') return c->at++, 1;
        if (*c->at++ != ',') return 0;
        skip_space(c);
    }
}

static int has_queue(const answer *x, const char *text, uint32_t length) {
    for (int i = 0; i < x->count; i++)
        if (x->queues[i].length == length && !memcmp(x->queues[i].text, text, length)) return 1;
    return 0;
}

static int add_queue(answer *x, const char *text, uint32_t length) {
    if (x->count == WIDEST || has_queue(x, text, length)) return 0;
    x->queues[x->count].text = text;
    x->queues[x->count].length = length;
    x->queues[x->count].start = x->queues[x->count].stop = x->used;
    x->count++;
    return 1;
}

/* Reads {queue: [[offset, value], ...], ...}. The value is complete, since it was skipped as a whole before. */
static int read_answer(const cell *value, const char *end, answer *x) {
    cursor c = {value->text, value->text, end};
    if (*c.at++ != '{') return 0;
    skip_space(&c);
    if (*c.at == '}') return 1;
    for (;;) {
        cell queue;
        if (!read_cell(&c, &queue) || queue.kind != TEXT || !add_queue(x, queue.text, queue.length)) return 0;
        skip_space(&c);
        if (*c.at++ != ':') return 0;
        skip_space(&c);
        int taken = read_batch(&c, x);
        if (taken != 1) return taken;
        x->queues[x->count - 1].stop = x->used;
        skip_space(&c);
        if (*c.at == '}') return 1;
        if (*c.at++ != ',') return 0;
        skip_space(&c);
    }
}

/* Reads {queue: offset} for an answer about one queue. Returns 0 if the positions are anything else. */
static int read_position(const cell *positions, const char *end, answer *x) {
    cursor c = {positions->text, positions->text, end};
    cell queue, offset;
    if (x->count != 1 || positions->kind != OTHER || *c.at++ != '{') return 0;
    if (x->used) return 1;
    skip_space(&c);
    if (*c.at != '"' || !read_cell(&c, &queue) || queue.kind != TEXT) return 0;
    skip_space(&c);
    if (!has_queue(x, queue.text, queue.length) || *c.at++ != ':') return 0;
    skip_space(&c);
    if (!read_cell(&c, &offset) || offset.kind != WHOLE || offset.number < 0 || offset.number > TIME_LIMIT) return 0;
    skip_space(&c);
    x->nothing_at = offset.number;
    return *c.at == '}';
}

static int mode_of(const cell *mode) { return is_word(mode, "assign") ? 1 : is_word(mode, "subscribe") ? 2 : 0; }

static int add_reads(state *s, const cell *a, const cell *e, int kind, const answer *x) {
    int64_t group, node, numbers;
    int done = 1;
    for (int i = 0; done && i < x->count; i++) {
        const cell queue_name = {TEXT, 0, x->queues[i].text, x->queues[i].length};
        const int64_t start = PyByteArray_Size(s->offsets) / (Py_ssize_t)sizeof(int64_t);
        int64_t queue;
        done = find_number(s, QUEUE_NAMES, &queue_name, &queue);
        for (int64_t at = x->queues[i].start; done && at < x->queues[i].stop; at++) {
            const entry *one = &x->entries[at];
            done = number_of(&s->name_table[VALUES], one->text, one->length, &numbers);
            const int32_t value = (int32_t)numbers;
            done = done && append(s->offsets, &one->offset, sizeof one->offset) &&
                   append(s->values, &value, sizeof value);
        }
        done = done && find_number(s, GROUPS, first_text(&e[GROUP], &a[GROUP]), &group) &&
               find_number(s, NODES, &e[NODE], &node);
        if (!done) break;
        const int64_t round = number_or(&e[ROUND], 0);
        const int64_t row[] = {
            a[INDEX].number, e[INDEX].number, OK, kind, e[PROCESS].number, queue, start,
            start + x->queues[i].stop - x->queues[i].start, mode_of(first_text(&e[MODE], &a[MODE])), 0, group, node, -1,
            round ? round : number_or(&a[ROUND], 0), e[COMPLETE].number,
            e[SENTINEL].kind == WHOLE ? e[SENTINEL].number : -1, either_true(&e[FILTERED], &a[FILTERED]), x->nothing_at,
        };
        done = append(s->reads, row, sizeof row);
    }
    return done;
}

/* Returns 1, 0 where the completion of a read is not plain, -1 with an error set. */
static int complete_read(state *s, const cell *a, const cell *e, int kind, const char *end, const char *invocation_end,
                         answer *x) {
    const int is_in_invocation = kind == HANDLE && is_null(&e[VALUE]); /* a handler's messages are in its invocation */
    const cell *value = is_in_invocation ? &a[VALUE] : &e[VALUE];
    x->count = 0;
    x->used = 0;
    x->nothing_at = -1;
    if (kind == READ && a[VALUE].kind == OTHER) return 0;
    if (e[MOVED].number || !(is_null(value) || value->kind == OTHER)) return 0;
    if (!is_null(value)) {
        int taken = read_answer(value, is_in_invocation ? invocation_end : end, x);
        if (taken != 1) return taken;
    }
    const cell *single = first_text(&e[QUEUE], &a[QUEUE]);
    if (single->kind == TEXT && single->length && !has_queue(x, single->text, single->length) &&
        !add_queue(x, single->text, single->length))
        return 0;
    if (!is_null(&e[POSITIONS]) && !read_position(&e[POSITIONS], end, x)) return 0;
    return add_event(s, e, OK, a[INDEX].number) && add_reads(s, a, e, kind, x) ? 1 : -1;
}

static int complete(state *s, const cell *e, PyObject *process, const char *end, answer *x) {
    cell a[MEMBERS];
    char *line;
    Py_ssize_t size;
    PyObject *kept = PyDict_GetItemWithError(s->open, process);
    if (!kept) return PyErr_Occurred() ? -1 : 0;
    PyObject *text = PyTuple_Size(kept) == 2 ? PyTuple_GetItem(kept, 1) : NULL;
    if (!text) return -1;
    if (!PyBytes_Check(text)) return 0; /* the invocation was not plain */
    if (PyBytes_AsStringAndSize(text, &line, &size) < 0) return -1;
    cursor c = {line, line, line + size};
    if (!read_object(&c, table, MEMBERS, a)) return 0;
    const int f = known_f(&e[F]);
    if (!same_text(&a[F], &e[F]) || f == NO_READ) return 0;
    int taken = 0;
    if (f != SEND) {
        taken = complete_read(s, a, e, f, end, c.end, x);
    } else if (a[VALUE].kind == TEXT && (is_null(&e[VALUE]) || same_text(&a[VALUE], &e[VALUE]))) {
        taken = add_event(s, e, OK, a[INDEX].number) && add_send(s, a, e) ? 1 : -1;
    }
    if (taken == 1 && PyDict_DelItem(s->open, process) < 0) taken = -1;
    return taken;
}

/* Returns 1, 0 if the event is not plain (nothing has changed then), -1 with an error set. */
static int take_event(state *s, cursor *c, int64_t index, int64_t *time, answer *x) {
    cell e[MEMBERS];
    const char *line = c->at;
    if (!read_object(c, table, MEMBERS, e)) return 0;
    const Py_ssize_t size = c->at - line;
    if (!end_of_line(c)) return 0;
    for (int i = INDEX; i <= F; i++)
        if (e[i].kind == ABSENT) return 0;
    if (e[INDEX].number != index || e[TIME].number < *time || e[TIME].number > TIME_LIMIT) return 0;
    if (e[PROCESS].number < 0 || e[PROCESS].number > INT32_MAX) return 0;
    const int type = known_type(&e[TYPE]);
    if ((type != INVOKE && type != OK) || e[OFFSET].number < 0) return 0;
    PyObject *process = PyLong_FromLongLong(e[PROCESS].number);
    if (!process) return -1;
    int taken = PySet_Contains(s->retired, process);
    if (taken == 0) {
        if (type == OK) {
            taken = complete(s, e, process, c->at, x);
        } else {
            const int busy = PyDict_Contains(s->open, process);
            taken = busy ? (busy < 0 ? -1 : 0) : add_invocation(s, e, process, line, size) ? 1 : -1;
        }
    } else if (taken == 1) {
        taken = 0;
    }
    Py_DECREF(process);
    if (taken == 1) *time = e[TIME].number;
    return taken;
}

static int open_state(PyObject *given, state *s) {
    PyObject **const single[] = {&s->events, &s->sends, &s->reads, &s->offsets, &s->values, &s->open, &s->retired};
    const int singles = sizeof single / sizeof *single;
    memset(s, 0, sizeof *s);
    if (PyTuple_Size(given) != singles + 2 * TABLES) {
        if (!PyErr_Occurred()) PyErr_SetString(PyExc_ValueError, "not the tables of a builder");
        return 0;
    }
    for (int i = 0; i < singles; i++) *single[i] = PyTuple_GetItem(given, i);
    for (int i = 0; i < TABLES; i++) {
        s->name_table[i].dict = PyTuple_GetItem(given, singles + 2 * i);
        s->name_table[i].list = PyTuple_GetItem(given, singles + 2 * i + 1);
    }
    return 1;
}

PyObject *take_events(PyObject *self, PyObject *args) {
    (void)self;
    PyObject *block, *given;
    Py_ssize_t at, size;
    long long count, time_before;
    char *text;
    state s;
    if (!PyArg_ParseTuple(args, "SnLLO!", &block, &at, &count, &time_before, &PyTuple_Type, &given)) return NULL;
    if (PyBytes_AsStringAndSize(block, &text, &size) < 0 || !open_state(given, &s)) return NULL;
    if (at < 0 || at > size) at = size;
    cursor c = {text, text + at, text + size};
    int64_t time = time_before;
    answer x = {.entries = NULL};
    int taken = 1;
    while (taken == 1 && c.at < c.end) {
        const char *begin = c.at;
        taken = take_event(&s, &c, count, &time, &x);
        count += taken == 1;
        if (!taken) c.at = begin;
    }
    PyMem_Free(x.entries);
    return taken < 0 ? NULL : Py_BuildValue("nLL", (Py_ssize_t)(c.at - c.text), count, (long long)time);
}
