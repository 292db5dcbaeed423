version: v2
modules:
  - path: proto
lint:
  use:
    - STANDARD
breaking:
  use:
    - FILE
    - FIELD_WIRE_JSON_COMPATIBLE_CARDINALITY
    - FIELD_NO_DELETE_UNLESS_NAME_RESERVED
    - FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED
  # In an update, a field may become `optional`, so that an omitted value can be told from an empty one. This does
  # not change the wire format, which the rule above still checks.
  ignore_only:
    FIELD_SAME_CARDINALITY:
      - gig/v1/months.proto
      - gig/v1/operations_service.proto
      - gig/v1/oversight_service.proto
      - gig/v1/types.proto
    FIELD_NO_DELETE:
      # Only the server reads these options.
      - gig/v1/options.proto
