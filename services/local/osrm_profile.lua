-- One of OSRM's own profiles, in which no route starts or ends on a motor road, in a tunnel or on a bridge.
-- The environment names the profile and the folder that holds it.
api_version = 4
package.path = os.getenv('GIG_OSRM_PROFILES') .. '/?.lua;' .. package.path

local profile = require(os.getenv('GIG_OSRM_PROFILE'))
local setup, process_way = profile.setup, profile.process_way

-- No request excludes tolls, motorways or ferries. Each such choice would take as much time and memory as the profile.
function profile.setup()
  local settings = setup()
  settings.excludable = nil
  return settings
end

local MOTOR_ROADS = { motorway = true, motorway_link = true, trunk_link = true }

-- No door opens onto such a way. An ordinary trunk road can have houses. osm_extract.py has the same rule.
local function is_through_only(way)
  local function tag(key, default)
    return way:get_value_by_key(key) or default or 'no'
  end
  return MOTOR_ROADS[tag('highway')]
    or tag('motorroad') == 'yes'
    or tag('expressway') == 'yes'
    or (tag('highway') == 'trunk' and tag('foot', 'yes') == 'no')
    or tag('bridge') ~= 'no'
    or (tag('tunnel') ~= 'no' and tag('tunnel') ~= 'building_passage')
end

function profile.process_way(settings, way, result, relations)
  process_way(settings, way, result, relations)
  if is_through_only(way) then
    result.is_startpoint = false
  end
end

return profile
