// Decides which built images lack the build arguments that their compose files have now. Pure.

/** One call of `docker build`. */
interface Build {
  image: string;
  args: readonly string[];
}

/**
 * Returns the `--build-arg` flags of a build as a comparable text. The other flags have paths, which differ between
 * machines with the same files.
 */
function buildArgumentsOf({ args }: Build): string {
  return JSON.stringify(args.filter((flag) => flag.startsWith('--build-arg=')).sort());
}

/** Returns the images that both lists build, with different build arguments. */
export function imagesWithOtherArguments(before: readonly Build[], after: readonly Build[]): string[] {
  // If several services build one name, the last build keeps it.
  const byImage = (builds: readonly Build[]) => new Map(builds.map((build) => [build.image, buildArgumentsOf(build)]));
  const previous = byImage(before);
  return [...byImage(after)].flatMap(([image, args]) => ((previous.get(image) ?? args) === args ? [] : image));
}
