// npm installs the peers of a dependency by itself, but not with --legacy-peer-deps, and Yarn never does. So each of our
// packages declares the peers that its dependencies need.

/**
 * Returns the peers that the packages `names` or their dependencies require, and that no package above them depends on.
 * `lock` is the content of package-lock.json.
 */
export function missingPeers(lock, names) {
  const missing = new Set()
  const visited = new Set()

  function visit(path, provided) {
    if (visited.has(path)) return
    visited.add(path)
    const { dependencies, optionalDependencies, peerDependencies = {}, peerDependenciesMeta } = lock.packages[path]
    const own = Object.keys({ ...dependencies, ...optionalDependencies })
    const peers = Object.keys(peerDependencies).filter(
      (name) => !peerDependenciesMeta?.[name]?.optional && !provided.includes(name) && !own.includes(name),
    )
    for (const name of peers) missing.add(name)
    for (const name of [...own, ...peers]) visit(resolve(lock, path, name), [...provided, ...own])
  }

  for (const name of names) visit(resolve(lock, '', name), names)
  return [...missing].sort()
}

/** Returns the path at which Node finds `name` from the package at `from`, which is empty for the root. */
function resolve(lock, from, name) {
  const path = from === '' ? `node_modules/${name}` : `${from}/node_modules/${name}`
  if (path in lock.packages) return path
  if (from === '') throw new Error(`${name} is not in package-lock.json; run npm install`)
  const parent = from.slice(0, Math.max(0, from.lastIndexOf('/node_modules/')))
  return resolve(lock, parent, name)
}
