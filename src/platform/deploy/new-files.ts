/** No rule can recognize every file that was left in a project by mistake, so a deploy says what it adds. */
import { dirname } from 'node:path'
import { type FileIndex, type IndexedFile, isInPackage } from './file-index.js'

const CODE = /\.([cm]?[jt]s|[jt]sx|html|css|vue|svelte)$|(^|\/)(package|package-lock|tsconfig)\.json$/
const FILES_SHOWN_PER_FOLDER = 10

/** Names the project's files, other than code, that `before` lacks. A subfolder with many of them gets one entry. */
export function describeNewFiles({ files, cwd }: FileIndex, before: readonly IndexedFile[]): string[] {
  const known = new Set(before.map(({ path }) => path))
  const added = files.filter((file) => !known.has(file.path) && !isInPackage(file) && !CODE.test(file.path))
  const byFolder = Map.groupBy(added, ({ path }) => dirname(path))
  return [...byFolder].flatMap(([folder, siblings]) => {
    const paths = siblings.map(({ path }) => path)
    const isListed = folder === '.' || folder === cwd || paths.length <= FILES_SHOWN_PER_FOLDER
    return isListed ? paths : `${paths.length} files in ${folder}/`
  })
}
