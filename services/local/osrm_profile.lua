-- One of OSRM's own profiles, in which no route starts or ends in a tunnel: an address lies on the street above it.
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

function profile.process_way(settings, way, result, relations)
  process_way(settings, way, result, relations)
  local tunnel = way:get_value_by_key('tunnel')
  if tunnel and tunnel ~= 'no' and tunnel ~= 'building_passage' then
    result.is_startpoint = false
  end
end

return profile
