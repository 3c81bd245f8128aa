/** Compares two versions of Holdfast by major and minor. A patch release adds nothing that an app could depend on. */
export function isNewerLibrary(version: string, other: string): boolean {
  const minor = (text: string) => text.split('.', 2).join('.')
  return minor(version).localeCompare(minor(other), 'en', { numeric: true }) > 0
}
