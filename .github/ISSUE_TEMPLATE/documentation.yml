name: Documentation
description: A page or a message is wrong, unclear or missing.
labels: [documentation]
body:
  - type: input
    id: place
    attributes:
      label: Page or command
      description: If you found no page, write what you searched for.
    validations:
      required: true
  - type: textarea
    id: problem
    attributes:
      label: What were you trying to do, and what was wrong or missing?
    validations:
      required: true
