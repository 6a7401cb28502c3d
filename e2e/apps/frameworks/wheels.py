"""wheels.py DIRECTORY NAME...: packs installed packages as wheels. They must be pure Python."""
import sys
from importlib.metadata import distribution
from zipfile import ZipFile

directory, *names = sys.argv[1:]
for name in names:
    package = distribution(name)
    with ZipFile(f"{directory}/{name}-{package.version}-py3-none-any.whl", "w") as wheel:
        for file in package.files:
            # pip writes the commands and the compiled files itself.
            if file.parts[0] != ".." and file.suffix != ".pyc":
                wheel.write(file.locate(), str(file))
