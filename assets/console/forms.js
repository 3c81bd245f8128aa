// Helps the server to apply a form once (src/platform/console/submissions.ts), and restores the input of one that failed.

// The second click of a double click could land on the next page, and answer the next question.
document.addEventListener('click', (event) => {
  if (event.detail > 1 && event.target.matches('form[method=post] button')) event.preventDefault()
})

// A refresh, a reload and Back all fetch the page with new stamps. Its entry in the history keeps the one that was sent.
document.addEventListener('submit', ({ target: { elements } }) => {
  const stamp = elements.rendered
  if (stamp === undefined) return
  stamp.value = history.state?.stamp ?? stamp.value
  history.replaceState({ stamp: stamp.value }, '')
})

document.addEventListener('formdata', ({ target, formData }) => {
  const session = localStorage.getItem('session')
  if (session !== null && target.getAttribute('method') === 'post') formData.set('holdfast-session', session)
})

function restore({ target, fields }) {
  const hasFields = ({ elements }) => Object.keys(fields).every((name) => elements.namedItem(name) !== null)
  const form = [...document.forms].find((each) => each.getAttribute('action') === target && hasFields(each))
  if (form === undefined) return
  for (const [name, value] of Object.entries(fields)) {
    const control = form.elements.namedItem(name)
    if (control.type === 'checkbox') control.checked = true
    else if (control.type !== 'hidden') control.value = value
  }
}

const { failedForm } = document.getElementById('notice').dataset
if (failedForm) restore(JSON.parse(failedForm))
