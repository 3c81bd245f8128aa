import { COPY_VERSION } from '../../common/base/brand.js'

/** Compares two versions of Holdfast by major and minor. A patch release adds nothing that an app could depend on. */
export function isNewerLibrary(version: string, other: string): boolean {
  const minor = (text: string) => text.split('.', 2).join('.')
  return minor(version).localeCompare(minor(other), 'en', { numeric: true }) > 0
}

/**
 * Says why a release that was built for this version of Holdfast can no longer run, or returns null if it can. A release
 * runs on its runner's copy of the SDK, and a minor version may change what the same code does.
 * A manifest without a version is older than 0.4, which left such releases in the list of an app.
 */
export function outdatedReleaseProblem(version = '0.3'): string | null {
  if (!isNewerLibrary(COPY_VERSION, version)) return null
  const problem = `it was built for Holdfast ${version}, and runners need ${COPY_VERSION}`
  return `${problem}; upgrade its project as the changelog describes, and deploy it again`
}
