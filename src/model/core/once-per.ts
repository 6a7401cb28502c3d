// Derives a value from a record once, however many passes read it.

/** Returns a function that calls `derive` once for each object, which the caller must not change later. */
export function oncePer<K extends object, V>(derive: (key: K) => V): (key: K) => V {
  const derived = new WeakMap<K, V>();
  return (key) => {
    let value = derived.get(key);
    if (value === undefined) derived.set(key, (value = derive(key)));
    return value;
  };
}
