"""A program that stands in for a node: it changes files in its store in many ways, and ends. Run by path."""

import ctypes
import mmap
import os
import sys


def main():
    store = sys.argv[1]
    os.mkdir(f"{store}/log")
    os.chdir(store)
    folder = os.open("log", os.O_RDONLY)
    file = os.open("7.tmp", os.O_RDWR | os.O_CREAT, dir_fd=folder)
    os.ftruncate(file, 4096)
    mmap.mmap(file, 4096).flush()
    os.pwrite(file, b"data", 0)
    os.fdatasync(file)
    os.rename("7.tmp", "../log/7", src_dir_fd=folder, dst_dir_fd=folder)
    os.symlink("log/7", "newest")
    os.symlink("log/7", "../oldest", dir_fd=folder)
    reading, writing = os.pipe()
    os.splice(reading, file, os.write(writing, b"data"))
    ctypes.CDLL(None).syncfs(os.open(".", os.O_PATH))  # fails after the filter: the machine's disk is slow to sync
    os.fsync(folder)
    os.close(os.open("log/7", os.O_WRONLY | os.O_CREAT))  # changes nothing
    ctypes.CDLL(None).unlink(b"missing")  # neither
    os.write(os.open("log/7", os.O_WRONLY | os.O_CREAT | os.O_TRUNC), b"anew")
    os.write(os.open("../beside", os.O_WRONLY | os.O_CREAT), b"not in the store")
    os.unlink(f"{store}/log/7")


if __name__ == "__main__":
    main()
