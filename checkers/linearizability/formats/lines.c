/* Reads regular JSON lines of a history as columns, with the same result as the typed decoder but without objects.
 * Stable ABI of Python 3.15.
 *
 * Regular are ASCII text without escapes, integers of 64 bits, and values that are a number, a string, null or a pair
 * of these. If a block has anything else, right or wrong, it is left to the decoder as a whole, which also has the
 * error messages. So nothing is judged here; what is accepted must mean what the decoder says it means. */
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <stdio.h>
#include <stdlib.h>

#include "edn.h"
#include "json.h"

#define NUMBER_MAX (((int64_t)1 << 62) - 1) /* greater processes and times are damaged, as in recording.py */
#define NAMES 16 /* names of operations in one block */
#define NULL_ID INT64_MIN

enum member { INDEX = 1, PROCESS = 2, TYPE = 4, F = 8, VALUE = 16, TIME = 32, ERROR = 64, ORIGIN = 128, KEY = 256 };
enum kind { NOTHING, NUMBERS, TEXTS };

/* A number, a string (where it begins and how long it is), or null. */
typedef struct {
    enum kind kind;
    int64_t number;
    uint32_t length;
} cell;

typedef struct {
    cell one[2];
    int pair, null, regular;
} value;

typedef struct {
    unsigned seen;
    int64_t index, process, time;
    int nemesis, timed, type, f, error;
    value value;
    cell key;
} line;

/* The cells of a column: numbers, or places of strings in the block; NULL_ID where there is none. */
typedef struct {
    enum kind kind;
    int64_t *number;
    uint32_t *length;
} column;

typedef struct {
    cursor c;
    int unknown_members;
    struct {
        int64_t start;
        uint32_t length;
    } names[NAMES];
    int named;
} reader;

static int read_cell(reader *r, cell *c) {
    c->number = NULL_ID;
    c->length = 0;
    c->kind = NOTHING;
    if (*r->c.at == 'n') return read_literal(&r->c, "null");
    if (*r->c.at == '"') {
        c->kind = TEXTS;
        return read_string(&r->c, &c->number, &c->length);
    }
    c->kind = NUMBERS;
    return read_integer(&r->c, &c->number);
}

static int read_value(reader *r, value *v) {
    const char *begin = r->c.at;
    v->pair = *r->c.at == '[';
    v->null = *r->c.at == 'n';
    v->one[1].kind = NOTHING;
    v->one[1].number = NULL_ID;
    if (v->pair) {
        r->c.at++;
        skip_space(&r->c);
        v->regular = read_cell(r, &v->one[0]);
        if (v->regular) {
            skip_space(&r->c);
            v->regular = *r->c.at == ',';
        }
        if (v->regular) {
            r->c.at++;
            skip_space(&r->c);
            v->regular = read_cell(r, &v->one[1]);
        }
        if (v->regular) {
            skip_space(&r->c);
            v->regular = *r->c.at == ']';
            r->c.at += v->regular;
        }
    } else {
        v->regular = read_cell(r, &v->one[0]);
    }
    if (v->regular) return 1;
    r->c.at = begin;
    return skip_value(&r->c, 0);
}

static int is_in_range(int64_t number) { return number >= -NUMBER_MAX && number <= NUMBER_MAX; }

static int read_process(reader *r, line *l) {
    int64_t start;
    uint32_t length;
    l->nemesis = *r->c.at == '"';
    if (!l->nemesis) return read_integer(&r->c, &l->process) && is_in_range(l->process);
    if (!read_string(&r->c, &start, &length)) return 0;
    const char *name = r->c.text + start;
    return length >= 7 && !memcmp(name, "nemesis", 7) && (length == 7 || name[7] == '/');
}

static int read_type(reader *r, line *l) {
    static const char *const types[] = {"\"invoke\"", "\"ok\"", "\"fail\"", "\"info\""};
    for (l->type = 0; l->type < 4; l->type++)
        if (read_literal(&r->c, types[l->type])) return 1;
    return 0;
}

static int read_f(reader *r, line *l) {
    int64_t start;
    uint32_t length;
    if (!read_string(&r->c, &start, &length)) return 0;
    for (l->f = 0; l->f < r->named; l->f++)
        if (r->names[l->f].length == length && !memcmp(r->c.text + r->names[l->f].start, r->c.text + start, length))
            return 1;
    if (r->named == NAMES) return 0;
    r->names[r->named].start = start;
    r->names[r->named++].length = length;
    return 1;
}

static int number_or_null(reader *r, int64_t *number, int *there) {
    *there = *r->c.at != 'n';
    return *there ? read_integer(&r->c, number) : read_literal(&r->c, "null");
}

static int is_name(const char *name, uint32_t length, const char *wanted) {
    return strlen(wanted) == length && !memcmp(name, wanted, length);
}

static int read_member(reader *r, line *l) {
    int64_t start, origin;
    uint32_t length;
    int there;
    if (!read_string(&r->c, &start, &length)) return 0;
    const char *name = r->c.text + start;
    skip_space(&r->c);
    if (*r->c.at++ != ':') return 0;
    skip_space(&r->c);
    unsigned member = is_name(name, length, "index")     ? INDEX
                      : is_name(name, length, "process") ? PROCESS
                      : is_name(name, length, "type")    ? TYPE
                      : is_name(name, length, "f")       ? F
                      : is_name(name, length, "value")   ? VALUE
                      : is_name(name, length, "time")    ? TIME
                      : is_name(name, length, "error")   ? ERROR
                      : is_name(name, length, "origin")  ? ORIGIN
                      : is_name(name, length, "key")     ? KEY
                                                         : 0;
    if (!member) return r->unknown_members && skip_value(&r->c, 0);
    if (l->seen & member) return 0;
    l->seen |= member;
    switch (member) {
    case INDEX: return read_integer(&r->c, &l->index);
    case PROCESS: return read_process(r, l);
    case TYPE: return read_type(r, l);
    case F: return read_f(r, l);
    case VALUE: return read_value(r, &l->value);
    case TIME: return number_or_null(r, &l->time, &l->timed) && is_in_range(l->time);
    case KEY: return read_cell(r, &l->key);
    case ERROR: l->error = *r->c.at != 'n'; return skip_value(&r->c, 0);
    default: return number_or_null(r, &origin, &there);
    }
}

static int read_line(reader *r, line *l) {
    const unsigned needed = PROCESS | TYPE | F;
    memset(l, 0, sizeof *l);
    l->key.number = NULL_ID;
    skip_space(&r->c);
    if (*r->c.at++ != '{') return 0;
    do {
        skip_space(&r->c);
        if (!read_member(r, l)) return 0;
        skip_space(&r->c);
    } while (*r->c.at++ == ',');
    if (r->c.at[-1] != '}') return 0;
    skip_space(&r->c);
    if (r->c.at < r->c.end && *r->c.at++ != '\n') return 0;
    return (l->seen & needed) == needed && (l->nemesis || ((l->seen & VALUE) && l->value.regular));
}

static int add_cell(column *c, int64_t row, const cell *one) {
    if (one->kind != NOTHING) {
        if (c->kind != NOTHING && c->kind != one->kind) return 0;
        c->kind = one->kind;
    }
    c->number[row] = one->number;
    c->length[row] = one->length;
    return 1;
}

/* The columns of a block; `pair` is -1 until a value tells whether values are pairs. */
typedef struct {
    PyObject *bytes[5];
    int64_t *place, *process, *time;
    uint8_t *type, *f;
    column columns[3]; /* of values, and of keys */
    int64_t events, rows;
    int pair, clock;
    PyObject *errors, *nothing;
} block_columns;

static int64_t count_lines(const char *text, Py_ssize_t size) {
    int64_t lines = 1;
    for (const char *at = text; (at = memchr(at, '\n', (size_t)(text + size - at))); at++) lines++;
    return lines;
}

static int allocate_columns(block_columns *x, int64_t lines) {
    static const int widths[5] = {8, 8, 8, 1, 1};
    char *memory[5];
    memset(x, 0, sizeof *x);
    x->pair = -1;
    for (int i = 0; i < 5; i++) {
        if (!(x->bytes[i] = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)(lines * widths[i])))) return 0;
        memory[i] = PyBytes_AsString(x->bytes[i]);
    }
    x->place = (int64_t *)memory[0];
    x->process = (int64_t *)memory[1];
    x->time = (int64_t *)memory[2];
    x->type = (uint8_t *)memory[3];
    x->f = (uint8_t *)memory[4];
    x->errors = PyList_New(0);
    x->nothing = PyList_New(0);
    if (!x->errors || !x->nothing) return 0;
    int all = 1;
    for (int i = 0; i < 3; i++) {
        x->columns[i].number = PyMem_Malloc((size_t)lines * sizeof(int64_t));
        x->columns[i].length = PyMem_Malloc((size_t)lines * sizeof(uint32_t));
        all = all && x->columns[i].number && x->columns[i].length;
    }
    if (all) return 1;
    PyErr_NoMemory();
    return 0;
}

static void free_columns(block_columns *x) {
    for (int i = 0; i < 5; i++) Py_XDECREF(x->bytes[i]);
    for (int i = 0; i < 3; i++) {
        PyMem_Free(x->columns[i].number);
        PyMem_Free(x->columns[i].length);
    }
    Py_XDECREF(x->errors);
    Py_XDECREF(x->nothing);
}

static int append_row(PyObject *list, int64_t row) {
    PyObject *number = PyLong_FromLongLong(row);
    int failed = !number || PyList_Append(list, number) < 0;
    Py_XDECREF(number);
    return !failed;
}

/* Returns 1, 0 where the block is not regular, -1 with an error set. */
static int add_line(block_columns *x, const line *l) {
    int64_t row = x->rows;
    const value *v = &l->value;
    if (v->null) {
        if (!append_row(x->nothing, row)) return -1;
    } else if (x->pair >= 0 && x->pair != v->pair) {
        return 0;
    } else {
        x->pair = v->pair;
    }
    if (!add_cell(&x->columns[0], row, &v->one[0]) || !add_cell(&x->columns[1], row, &v->one[1])) return 0;
    if (!add_cell(&x->columns[2], row, &l->key)) return 0;
    if (l->error && !append_row(x->errors, row)) return -1;
    x->place[row] = x->events;
    x->process[row] = l->process;
    x->time[row] = l->timed ? l->time : l->index;
    x->clock |= x->time[row] != l->index;
    x->type[row] = (uint8_t)l->type;
    x->f[row] = (uint8_t)l->f;
    x->rows++;
    return 1;
}

/* Numbers as bytes, strings as a list. */
static PyObject *cells(const char *text, const column *c, int64_t rows) {
    if (c->kind != TEXTS)
        return PyBytes_FromStringAndSize((const char *)c->number, (Py_ssize_t)(rows * (int64_t)sizeof(int64_t)));
    PyObject *list = PyList_New((Py_ssize_t)rows);
    for (int64_t row = 0; list && row < rows; row++) {
        PyObject *one;
        if (c->number[row] == NULL_ID) {
            one = Py_None;
            Py_INCREF(one);
        } else {
            one = PyUnicode_FromStringAndSize(text + c->number[row], (Py_ssize_t)c->length[row]);
        }
        if (!one) {
            Py_DECREF(list);
            return NULL;
        }
        PyList_SetItem(list, (Py_ssize_t)row, one);
    }
    return list;
}

static PyObject *result(const reader *r, block_columns *x) {
    PyObject *names = PyTuple_New(r->named);
    for (int i = 0; names && i < r->named; i++) {
        PyObject *name = PyUnicode_FromStringAndSize(r->c.text + r->names[i].start, (Py_ssize_t)r->names[i].length);
        if (!name) {
            Py_CLEAR(names);
        } else {
            PyTuple_SetItem(names, i, name);
        }
    }
    PyObject *first = names ? cells(r->c.text, &x->columns[0], x->rows) : NULL;
    PyObject *second = first && x->pair == 1 ? cells(r->c.text, &x->columns[1], x->rows) : NULL;
    int keyed = x->columns[2].kind != NOTHING;
    PyObject *keys = first && keyed ? cells(r->c.text, &x->columns[2], x->rows) : NULL;
    PyObject *out = NULL;
    if (first && (second || x->pair != 1) && (keys || !keyed))
        out = Py_BuildValue("LLOOOOOOOOOOOO", (long long)x->events, (long long)x->rows, x->bytes[0], x->bytes[1],
                            x->bytes[2], x->bytes[3], x->bytes[4], names, x->clock ? Py_True : Py_False, x->errors,
                            x->nothing, first, second ? second : Py_None, keys ? keys : Py_None);
    Py_XDECREF(keys);
    Py_XDECREF(names);
    Py_XDECREF(first);
    Py_XDECREF(second);
    return out;
}

static PyObject *scan(PyObject *self, PyObject *args) {
    (void)self;
    PyObject *block;
    long long first;
    int unknown_members;
    char *text;
    Py_ssize_t size;
    if (!PyArg_ParseTuple(args, "SLp", &block, &first, &unknown_members)) return NULL;
    if (PyBytes_AsStringAndSize(block, &text, &size) < 0) return NULL;
    reader r = {.c = {text, text, text + size}, .unknown_members = unknown_members};
    block_columns x;
    PyObject *out = NULL;
    int regular = allocate_columns(&x, count_lines(text, size)) ? 1 : -1;
    while (regular == 1 && r.c.at < r.c.end) {
        line l;
        regular = read_line(&r, &l) && !(l.seen & INDEX) == (first < 0);
        if (first < 0) l.index = ~first + x.events;
        else regular = regular && l.index == first + x.events;
        if (regular && !l.nemesis) regular = add_line(&x, &l);
        x.events++;
    }
    if (regular == 1) {
        out = result(&r, &x);
    } else if (!regular) {
        out = Py_None;
        Py_INCREF(out);
    }
    free_columns(&x);
    return out;
}

/* Rewrites a block of Jepsen's maps as JSON lines: plain maps with an index that counts from `first`, or with `all` any
 * map that JSON can express. */
static PyObject *rewrite_maps(PyObject *block, long long first, int all, int *kinds) {
    PyObject *out = Py_None;
    char *text;
    Py_ssize_t size, lines = 1;
    if (PyBytes_AsStringAndSize(block, &text, &size) < 0) return NULL;
    for (const char *at = text; (at = memchr(at, '\n', (size_t)(text + size - at))); at++) lines++;
    char *count_lines = malloc((size_t)(GROWTH * size + LINE_MORE * lines));
    if (!count_lines) return PyErr_NoMemory();
    writer w = {.c = {text, text, text + size}, .out = count_lines, .kinds = *kinds};
    int regular = 1;
    while (regular && w.c.at < w.c.end) regular = all ? edn_event(&w) : edn_line(&w, first < 0 ? first : first++);
    *kinds = w.kinds;
    if (regular) {
        out = PyBytes_FromStringAndSize(count_lines, w.out - count_lines);
    } else {
        Py_INCREF(out);
    }
    free(count_lines);
    return out;
}

static PyObject *json(PyObject *self, PyObject *args) {
    (void)self;
    PyObject *block;
    long long first;
    int kinds = 0;
    return PyArg_ParseTuple(args, "SL", &block, &first) ? rewrite_maps(block, first, 0, &kinds) : NULL;
}

static PyObject *objects(PyObject *self, PyObject *args) {
    (void)self;
    PyObject *block;
    int kinds;
    if (!PyArg_ParseTuple(args, "Si", &block, &kinds)) return NULL;
    PyObject *text = rewrite_maps(block, 0, 1, &kinds);
    return text ? Py_BuildValue("Ni", text, kinds) : NULL;
}

static PyMethodDef methods[] = {
    {"objects", objects, METH_VARARGS,
     "objects(block, kinds) -> (the JSON lines of a block of Jepsen's maps with all their members, None where JSON cannot "
     "say what is in it; what kinds of names were met so far: 1 strings, 2 keywords, 4 maps by number)."},
    {"json", json, METH_VARARGS,
     "json(block, first) -> the JSON lines of a block of Jepsen's maps, whose index counts from `first` where they have "
     "none, unless `first` is negative; None where anything in it is not plain."},
    {"scan", scan, METH_VARARGS,
     "scan(block, first, unknown_members) -> columns of the block's events, whose index counts from `first`; with a "
     "negative `first` they have no index and count from ~first. None where anything in it is not plain."},
    {NULL, NULL, 0, NULL},
};

static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "_lines", NULL, 0, methods, NULL, NULL, NULL, NULL};

PyMODINIT_FUNC PyInit__lines(void) { return PyModule_Create(&module); }
