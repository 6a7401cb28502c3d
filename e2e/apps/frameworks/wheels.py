"""wheels.py DIRECTORY: packs the packages of this environment of conda-forge as wheels, for the same Python."""
import base64
import hashlib
import subprocess
import sys
from importlib.metadata import distributions
from pathlib import Path
from zipfile import ZipFile, ZipInfo


def write_wheel(name, version, files, metadata):
    """`files` has the contents by path, and `metadata` those in the directory dist-info."""
    stem = f"{name.lower().replace('-', '_').replace('.', '_')}-{version}"
    metadata["WHEEL"] = "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
    files |= {f"{stem}.dist-info/{path}": text.encode() for path, text in metadata.items() if text}

    record = f"{stem}.dist-info/RECORD"
    lines = [f'"{path}",sha256={digest_of(content)},{len(content)}\n' for path, content in files.items()]
    files[record] = "".join([*lines, f"{record},,\n"])

    with ZipFile(f"{sys.argv[1]}/{stem}-py3-none-any.whl", "w") as wheel:
        for path, content in files.items():
            entry = ZipInfo(path)
            entry.external_attr = 0o100755 << 16
            wheel.writestr(entry, content)


def digest_of(content):
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")


def pack(package):
    root = Path(package.locate_file(""))
    if package.read_text("RECORD"):
        paths = [root / file for file in package.files if file.parts[0] != ".." and "-info" not in file.parts[0]]
    else:
        paths = (root / package.name).rglob("*")
    # An installer writes the commands and the compiled files itself.
    files = {str(path.relative_to(root)): path.read_bytes() for path in paths if path.is_file() and path.suffix != ".pyc"}
    metadata = {
        "METADATA": package.read_text("METADATA") or package.read_text("PKG-INFO"),
        "entry_points.txt": package.read_text("entry_points.txt"),
    }
    write_wheel(package.name, package.version, files, metadata)


def pack_uv():
    """conda-forge has only its program."""
    program = Path(sys.prefix, "bin/uv")
    version = subprocess.check_output([program, "--version"], text=True).split()[1]
    files = {f"uv-{version}.data/scripts/uv": program.read_bytes()}
    write_wheel("uv", version, files, {"METADATA": f"Metadata-Version: 2.1\nName: uv\nVersion: {version}\n"})


for package in distributions():
    pack(package)
pack_uv()
