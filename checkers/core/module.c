/* The Python module `_core` of the checkers: reads recorded lines without an object for each line. */
#include "cells.h"

static PyMethodDef methods[] = {
    {"take_events", take_events, METH_VARARGS,
     "take_events(block, at, count, time, state) -> (at, count, time) after the plain events from `at` on."},
    {"take_records", take_records, METH_VARARGS,
     "take_records(block, at, columns, queues, names, values) -> where the plain records from `at` on end."},
    {NULL, NULL, 0, NULL},
};

static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "_core", NULL, 0, methods, NULL, NULL, NULL, NULL};

/* Must change, here and in checkers/history/compiled_reader.py, with each change of the tables or their rows. */
#define LAYOUT 3

PyMODINIT_FUNC PyInit__core(void) {
    PyObject *made = PyModule_Create(&module);
    if (made && PyModule_AddIntConstant(made, "LAYOUT", LAYOUT) < 0) Py_CLEAR(made);
    return made;
}
